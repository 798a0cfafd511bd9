package storage

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/transport/formats"
)

// identity is what a file says of itself.
type identity struct {
	storeID string
	tenure  Tenure
	// requirements are what a binary must know to write here.
	requirements []requirement
	// lacksMarks is a file from before stores had marks, unasking one from before they had needs.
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

// expectedStore returns what the data dir remembers and Open has to find, nil when anything will do.
func (t *storeTracker) expectedStore() (*storeRecord, error) {
	if t.newStore {
		return nil, nil
	}
	return readRecord(t.dir, t.module)
}

// updateRecord notes which store this is when the data dir does not know. A disk without room for that keeps no node from
// starting, unless another store is noted: then the next Open would refuse what this one takes.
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

// LostStoreError says that a store that was in the data dir is not there any more. Opening would make an empty one, and
// to its users everything would have vanished. ErrCorrupt is in its chain; Params.NewStore makes the new one.
type LostStoreError struct {
	Module, Path string
	// StoreID is the store that was there, and Since when it was first.
	StoreID string
	Since   time.Time
	// What is left: "is missing", for one.
	What string
	// Journal says that the file's journal is there. It holds what was committed last, and no new store is made beside it.
	Journal bool
	// Server is the database server that has the store, "" when a file had it.
	Server string
}

// Error says what was there and what to do.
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

// Is has a lost store be a damaged one.
func (e *LostStoreError) Is(target error) bool { return target == ErrCorrupt }

// OtherStoreError says that the file in the data dir is a store of the module and not the one that was there. ErrCorrupt
// is in its chain; Params.NewStore takes the file as it is.
type OtherStoreError struct {
	Module, Path string
	// StoreID is the store in the file or on the server, "" for a server that has none. Known is the one that was there, and Since when it was first.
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

// Is has another store be a damaged one.
func (e *OtherStoreError) Is(target error) bool { return target == ErrCorrupt }
