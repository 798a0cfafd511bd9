package storage

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/transport/formats"
)

// identity is the data that a store keeps about itself. On PostgreSQL only storeID is set.
type identity struct {
	storeID string
	tenure  Tenure
	// requirements are the conditions that a binary must meet to write to the store.
	requirements []requirement
	// lacksMarks and lacksRequirements are set if an SQLite file does not yet have the table holon_marks or holon_needs.
	lacksMarks, lacksRequirements bool
}

// storeTracker holds the identity of the open store, and keeps the data dir's record of that store up to date.
type storeTracker struct {
	module, dir, release string
	// newStore and server are Params.NewStore and Params.Server.
	newStore bool
	server   *Server
	log      *slog.Logger

	// identity is nil until Open has read it. placed is the result of DB.Placed.
	identity atomic.Pointer[identity]
	placed   atomic.Bool
}

// expectedStore returns the record of the store that Open must find, or nil if any store is acceptable.
func (t *storeTracker) expectedStore() (*storeRecord, error) {
	if t.newStore {
		return nil, nil
	}
	return readRecord(t.dir, t.module)
}

// updateRecord records the open store in the data dir, unless the record is already correct. It also sets placed. A failed write, as
// on a full disk, is only logged, so that the node can start. But if the write fails and the existing record names another store or is
// unreadable, updateRecord returns the error, because the next Open would reject this store.
func (t *storeTracker) updateRecord() error {
	record, readErr := readRecord(t.dir, t.module)
	same := record != nil && record.StoreID == t.current().storeID
	t.placed.Store(t.newStore || same && record.Placed)
	if same && record.Server == t.serverAddress() {
		return nil
	}
	err := t.writeRecord(t.placed.Load())
	if err != nil && (same || record == nil && readErr == nil) {
		t.log.Warn("cannot record the store, so the next start will not notice a missing database file", "err", err)
		return nil
	}
	return err
}

// current returns the identity of the open store, or the zero identity before Open.
func (t *storeTracker) current() identity {
	if id := t.identity.Load(); id != nil {
		return *id
	}
	return identity{}
}

// serverAddress returns the address of the PostgreSQL database, or "" on SQLite.
func (t *storeTracker) serverAddress() string {
	if t.server == nil {
		return ""
	}
	return t.server.Database.Where()
}

// location returns the address of the PostgreSQL database or the path of the SQLite file, for error messages.
func (t *storeTracker) location() string {
	return cmp.Or(t.serverAddress(), databasePath(t.dir, t.module))
}

// writeRecord replaces the data dir's record with one for the open store.
func (t *storeTracker) writeRecord(placed bool) error {
	return saveRecord(t.dir, storeRecord{
		Mark: formats.Mark{Release: t.release}, Module: t.module, StoreID: t.current().storeID, Placed: placed, Server: t.serverAddress(),
	})
}

// LostStoreError reports that the store which the data dir has recorded is missing. Open does not create an empty store in its place,
// because users would find all their data gone. Params.NewStore overrides that. The error matches ErrCorrupt.
type LostStoreError struct {
	Module, Path string
	// StoreID is the id of the missing store, and Since is when the data dir's record of it was written.
	StoreID string
	Since   time.Time
	// What describes the state of the file, such as "is missing" or "is empty".
	What string
	// Journal reports whether the file's journal still exists. The journal holds the last commits, so no new store is created beside
	// it.
	Journal bool
	// Server is the address of the PostgreSQL database that holds the store. It is empty for a store on SQLite.
	Server string
}

// Error names the missing store and says what to do.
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

// OtherStoreError reports that the file or schema holds a different store of the module than the data dir has recorded. With
// Params.NewStore, Open accepts that store instead. The error matches ErrCorrupt.
type OtherStoreError struct {
	Module, Path string
	// StoreID is the id of the store that was found, or "" if the PostgreSQL database has none. Known is the id of the recorded store,
	// and Since is when that record was written.
	StoreID, Known string
	Since          time.Time
}

// Error names both stores and says what to do.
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
