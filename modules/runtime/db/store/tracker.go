package store

import (
	"cmp"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/postgres"
	"holon/transport/runtime/formats"
)

// Identity is holon's metadata inside a module's database: the database's ID, and when it has been the live database. On PostgreSQL
// only StoreID is set.
type Identity struct {
	StoreID string
	Tenure  Tenure
}

// Tracker holds the ID and other metadata of the open database. It also saves that ID in the data dir, in the file <module>.store,
// so that a later start notices a missing or replaced database. Open writes that file after the database file is on disk; after a crash
// between the two, the next Open writes it. docs/reference/sqlite.md describes the files.
type Tracker struct {
	Module, Dir, Release string
	// NewStore makes Open accept a missing or replaced database. Database is the PostgreSQL database, or nil on SQLite.
	NewStore bool
	Database *postgres.Config
	Log      *slog.Logger

	// identity holds the database's ID and other metadata, and is nil until Open has read them. placed is set if an operator has
	// installed this database, for example by a restore. It is cleared once the cluster has accepted the database.
	identity atomic.Pointer[Identity]
	placed   atomic.Bool
}

// ReadExpectedStoreID returns the ID of the database that this data dir has used before, from the file <module>.store. It returns nil if
// Open may accept any database.
func (t *Tracker) ReadExpectedStoreID() (*Record, error) {
	if t.NewStore {
		return nil, nil
	}
	return ReadRecord(t.Dir, t.Module)
}

// UpdateStoreIDFile saves the open database's ID in the file <module>.store, unless that file is already correct. It also sets
// t.placed, the flag for a database that an operator has installed.
//
// A failure to save, as on a full disk, is normally only logged, so that the node can start. But if the existing file has another ID
// or is unreadable, the error is returned. The next Open would otherwise reject this database.
func (t *Tracker) UpdateStoreIDFile() error {
	record, readErr := ReadRecord(t.Dir, t.Module)
	same := record != nil && record.StoreID == t.CurrentIdentity().StoreID
	wasPlaced := same && record.Placed
	t.placed.Store(t.NewStore || wasPlaced)
	if same && record.Server == t.serverAddress() {
		return nil
	}
	err := t.writeStoreIDFile(t.placed.Load())
	if err != nil && (same || record == nil && readErr == nil) {
		t.Log.Warn("cannot record the store, so the next start will not notice a missing database file", "err", err)
		return nil
	}
	return err
}

// IsPlaced reports whether an operator has installed this database, and the cluster has yet to accept it.
func (t *Tracker) IsPlaced() bool { return t.placed.Load() }

// ClearPlaced records that the cluster has accepted the database.
func (t *Tracker) ClearPlaced() {
	if !t.placed.Swap(false) {
		return
	}
	if err := t.writeStoreIDFile(false); err != nil {
		// The failure is harmless: at the next start, the database only counts as newly installed by an operator once more.
		t.Log.Warn("cannot record that the cluster has accepted the store", "err", err)
	}
}

// SetIdentity saves the ID and other metadata that the engine has read from the database.
func (t *Tracker) SetIdentity(id Identity) { t.identity.Store(&id) }

// CurrentIdentity returns the ID and other metadata of the open database, or zero values before Open.
func (t *Tracker) CurrentIdentity() Identity {
	if id := t.identity.Load(); id != nil {
		return *id
	}
	return Identity{}
}

// serverAddress returns the address of the PostgreSQL database, or "" on SQLite.
func (t *Tracker) serverAddress() string {
	if t.Database == nil {
		return ""
	}
	return t.Database.Where()
}

// Location returns the address of the PostgreSQL database or the path of the SQLite file, for error messages.
func (t *Tracker) Location() string {
	return cmp.Or(t.serverAddress(), DatabasePath(t.Dir, t.Module))
}

// writeStoreIDFile overwrites the file <module>.store with the ID and the location of the open database.
func (t *Tracker) writeStoreIDFile(placed bool) error {
	return SaveRecord(t.Dir, Record{
		Mark: formats.Mark{Release: t.Release}, Module: t.Module, StoreID: t.CurrentIdentity().StoreID, Placed: placed, Server: t.serverAddress(),
	})
}

// Tenure records when an SQLite file has served as its module's live database. Only one node may run a module on SQLite. If several
// nodes have a file for the same module, the cluster compares these records to choose between the files.
//
// The cluster refuses an old copy of a store, because the copy lacks the latest marks. An operator who wants the old copy must pass
// --new-store. The cost is one more synced write at each start and stop. The marks miss two cases:
//   - A copy of a running node's file has every mark if the original node then crashes.
//   - Copies on both sides of a network partition are found only when the partition heals.
type Tenure struct {
	// Since is when the file first became its module's live database, in whole microseconds. It is zero if that never happened.
	Since time.Time
	// Marks help to tell which of two copies of a database is outdated. Each call of RecordHome adds a unique token, so a copy lacks
	// the tokens that were added after it was made. Marks holds the last 1,000 tokens, oldest first.
	Marks []string
}
