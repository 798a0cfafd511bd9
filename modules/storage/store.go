package storage

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/modules/storage/postgres"
	"holon/transport/formats"
)

// storeIdentity is holon's metadata inside a module's database: the database's ID, and when it has been the live database. On PostgreSQL
// only storeID is set.
type storeIdentity struct {
	storeID string
	tenure  Tenure
}

// storeIDTracker holds the ID and other metadata of the open database. It also saves that ID in the data dir, in the file <module>.store,
// so that a later start notices a missing or replaced database. Open writes that file after the database file is on disk; after a crash
// between the two, the next Open writes it. docs/reference/sqlite.md describes the files.
type storeIDTracker struct {
	module, dir, release string
	// newStore makes Open accept a missing or replaced database. database is the PostgreSQL database, or nil on SQLite.
	newStore bool
	database *postgres.Config
	log      *slog.Logger

	// identity holds the database's ID and other metadata, and is nil until Open has read them. placed is set if an operator has
	// installed this database, for example by a restore. It is cleared once the cluster has accepted the database.
	identity atomic.Pointer[storeIdentity]
	placed   atomic.Bool
}

// readExpectedStoreID returns the ID of the database that this data dir has used before, from the file <module>.store. It returns nil if
// Open may accept any database.
func (t *storeIDTracker) readExpectedStoreID() (*storeIDFile, error) {
	if t.newStore {
		return nil, nil
	}
	return readStoreIDFile(t.dir, t.module)
}

// updateStoreIDFile saves the open database's ID in the file <module>.store, unless that file is already correct. It also sets
// t.placed, the flag for a database that an operator has installed.
//
// A failure to save, as on a full disk, is normally only logged, so that the node can start. But if the existing file has another ID
// or is unreadable, the error is returned. The next Open would otherwise reject this database.
func (t *storeIDTracker) updateStoreIDFile() error {
	record, readErr := readStoreIDFile(t.dir, t.module)
	same := record != nil && record.StoreID == t.currentIdentity().storeID
	t.placed.Store(t.newStore || same && record.Placed)
	if same && record.Server == t.serverAddress() {
		return nil
	}
	err := t.writeStoreIDFile(t.placed.Load())
	if err != nil && (same || record == nil && readErr == nil) {
		t.log.Warn("cannot record the store, so the next start will not notice a missing database file", "err", err)
		return nil
	}
	return err
}

// isPlaced reports whether an operator has installed this database, and the cluster has yet to accept it.
func (t *storeIDTracker) isPlaced() bool { return t.placed.Load() }

// clearPlaced records that the cluster has accepted the database.
func (t *storeIDTracker) clearPlaced() {
	if !t.placed.Swap(false) {
		return
	}
	if err := t.writeStoreIDFile(false); err != nil {
		// The failure is harmless: at the next start, the database only counts as newly installed by an operator once more.
		t.log.Warn("cannot record that the cluster has accepted the store", "err", err)
	}
}

// setIdentity saves the ID and other metadata that the engine has read from the database.
func (t *storeIDTracker) setIdentity(id storeIdentity) { t.identity.Store(&id) }

// currentIdentity returns the ID and other metadata of the open database, or zero values before Open.
func (t *storeIDTracker) currentIdentity() storeIdentity {
	if id := t.identity.Load(); id != nil {
		return *id
	}
	return storeIdentity{}
}

// serverAddress returns the address of the PostgreSQL database, or "" on SQLite.
func (t *storeIDTracker) serverAddress() string {
	if t.database == nil {
		return ""
	}
	return t.database.Where()
}

// location returns the address of the PostgreSQL database or the path of the SQLite file, for error messages.
func (t *storeIDTracker) location() string {
	return cmp.Or(t.serverAddress(), databasePath(t.dir, t.module))
}

// writeStoreIDFile overwrites the file <module>.store with the ID and the location of the open database.
func (t *storeIDTracker) writeStoreIDFile(placed bool) error {
	return saveStoreIDFile(t.dir, storeIDFile{
		Mark: formats.Mark{Release: t.release}, Module: t.module, StoreID: t.currentIdentity().storeID, Placed: placed, Server: t.serverAddress(),
	})
}

// LostStoreError reports that a module's database is missing, although the data dir shows that it existed. Open does not create an
// empty database in its place, because users would find all their data gone. Params.NewStore overrides that. The error matches
// ErrCorrupt.
type LostStoreError struct {
	Module, Path string
	// StoreID is the ID of the missing database, and Since is when the data dir saved that ID.
	StoreID string
	Since   time.Time
	// What describes the state of the file, such as "is missing" or "is empty".
	What string
	// Journal reports whether the write-ahead log of the missing file still exists. The log holds the last commits, so no new database
	// is created beside it.
	Journal bool
	// Server is the address of the PostgreSQL database that holds the module's data. It is empty on SQLite.
	Server string
}

// Error names the missing database and says what to do.
func (e *LostStoreError) Error() string {
	if e.Server != "" {
		return fmt.Sprintf("%s %s: the data of module %s has been on the database server at %s since %s (store %s): "+
			"start with --database, or create a new, empty store",
			e.Path, e.What, e.Module, e.Server, e.Since.Format(time.RFC3339), e.StoreID)
	}
	put := "put the file back (is its disk mounted?)"
	if e.Journal {
		put = "put the file back beside its journal, which holds what was committed last"
	}
	return fmt.Sprintf("%s %s, and this data dir has held store %s of module %s since %s: "+
		"%s, restore a backup, or create a new, empty store",
		e.Path, e.What, e.StoreID, e.Module, e.Since.Format(time.RFC3339), put)
}

// Is makes the error match ErrCorrupt.
func (e *LostStoreError) Is(target error) bool { return target == ErrCorrupt }

// OtherStoreError reports that a module's database was replaced by a different database. Its ID differs from the ID that the data dir
// has saved. With Params.NewStore, Open accepts the database instead. The error matches ErrCorrupt.
type OtherStoreError struct {
	Module, Path string
	// StoreID is the ID of the database that was found, or "" if PostgreSQL has no data of the module. Known is the ID that the data
	// dir expects, and Since is when it saved that ID.
	StoreID, Known string
	Since          time.Time
}

// Error names the expected database and the database that was found, and says what to do.
func (e *OtherStoreError) Error() string {
	if e.StoreID == "" {
		return fmt.Sprintf("the database at %s has no data of module %s, and this data dir has used store %s since %s",
			e.Path, e.Module, e.Known, e.Since.Format(time.RFC3339))
	}
	return fmt.Sprintf("%s is store %s of module %s, and this data dir has held store %s since %s: "+
		"put the original file back, restore a backup, or accept the store that is there",
		e.Path, e.StoreID, e.Module, e.Known, e.Since.Format(time.RFC3339))
}

// Is makes the error match ErrCorrupt.
func (e *OtherStoreError) Is(target error) bool { return target == ErrCorrupt }
