package backup

// Deprecated: Use [DamagedError].
//
//go:fix inline
type BadError = DamagedError

// Deprecated: Use [NoSpaceError].
//
//go:fix inline
type RoomError = NoSpaceError

// Deprecated: Use [PriorRestoreFinishedError].
//
//go:fix inline
type FinishedError = PriorRestoreFinishedError

// Deprecated: Use [RestoreResult].
//
//go:fix inline
type Restored = RestoreResult

// Deprecated: Use [StoppedModules].
//
//go:fix inline
type Stopped = StoppedModules

// Deprecated: Use [FindMovedStore].
//
//go:fix inline
func MovedAway(dataDir, storeID string) (m Manifest, replacedDir string) {
	return FindMovedStore(dataDir, storeID)
}
