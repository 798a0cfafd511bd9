package admin

import (
	"time"

	"holon/modules/storage/backup"
)

// BackupRequest is what the verb asks of a node, BackupReply what it answers.
type BackupRequest struct {
	// To is an absolute path on the node's machine.
	To string `json:"to"`
}

// BackupReply is what the node answers when the backup is whole.
type BackupReply struct {
	Dir string `json:"dir"`
	// SameDisk says that the backup is lost with the disk of the data.
	SameDisk bool `json:"same_disk"`
	// MovedFilesDir is the folder that has the modules' files after a backup for a move.
	MovedFilesDir string `json:"aside,omitempty"`
	backup.Manifest
}

// LastBackup is what a node remembers of its last backup, in its folder.
type LastBackup struct {
	Dir     string    `json:"dir"`
	TakenAt time.Time `json:"taken_at"`
	Modules []string  `json:"modules"`
}

// BackupFault is a backup that came to nothing.
type BackupFault struct {
	Dir    string    `json:"dir"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
	// DamagedModule is the module whose store was found damaged by it.
	DamagedModule string `json:"damaged,omitempty"`
}

// CodeDataCorrupt is the code of the problem that a store is damaged.
const CodeDataCorrupt = "data_corrupt"

// ContinuousBackup is the state of a node's continuous backup.
type ContinuousBackup struct {
	To              string  `json:"to"`
	IntervalSeconds float64 `json:"every_seconds"`
	// Modules are those that keep their data in files. The backup has no others.
	Modules []string `json:"modules"`
	// Generation is the one that gets the changes, as NODE/GENERATION. It is empty until the first copy is complete.
	Generation string `json:"generation,omitempty"`
	// Copying says that a full copy is under way.
	Copying bool `json:"copying,omitempty"`
	// LagSeconds is the age of the oldest commit that a restore would lack, 0 for none. It does not count the Unsaved modules, of which
	// the node knows no copy at the target.
	LagSeconds     float64  `json:"lag_seconds"`
	UnsavedModules []string `json:"unsaved,omitempty"`
	// Fault is why the last attempt has failed.
	Fault      string    `json:"fault,omitempty"`
	FaultSince time.Time `json:"fault_since,omitzero"`
	// ConflictingGeneration is a generation that another node has written to under this node's name.
	ConflictingGeneration string `json:"rival,omitempty"`
	// SameDisk says that the target is lost with the disk of the data.
	SameDisk bool `json:"same_disk,omitempty"`
}

// Lag is LagSeconds as a duration.
func (c *ContinuousBackup) Lag() time.Duration {
	return time.Duration(c.LagSeconds * float64(time.Second)).Round(time.Millisecond)
}
