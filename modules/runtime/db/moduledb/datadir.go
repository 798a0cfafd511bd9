package moduledb

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
)

// Suffixes lists the endings of SQLite's journal files: users.db has the journal users.db-wal, for example. A journal is useless
// without its database file.
var Suffixes = [...]string{"-wal", "-shm", "-journal"}

// MakeReplacedDir creates a new folder in a data dir, into which the caller can move the files that it replaces. It returns the
// folder's name, which contains the current time.
func MakeReplacedDir(dataDir string) (name string, err error) {
	stamp := store.ReplacedPrefix + time.Now().UTC().Format("20060102T150405Z")
	name = stamp
	for n := 2; ; n++ {
		switch err := disk.MkdirWithParentOwner(filepath.Join(dataDir, name)); {
		case err == nil:
			return name, disk.SyncDir(dataDir)
		case !errors.Is(err, fs.ErrExist):
			return "", fmt.Errorf("create a folder for the replaced files: %w", err)
		}
		name = fmt.Sprint(stamp, "-", n)
	}
}

// RecordStore tells a data dir to use an SQLite file that an operator has installed, for example by a restore. It durably saves the
// file's ID, storeID. After the next Open, [DB.Placed] is true.
//
// The database file must already be on disk, because a saved ID without its file prevents the module from opening. The caller holds
// the module's lock.
func RecordStore(dataDir, module, storeID string) error {
	return store.SaveRecord(dataDir, store.Record{Module: module, StoreID: storeID, Placed: true})
}

// RecordServerStore records in the data dir that the module's data has moved from its SQLite file to PostgreSQL. server is the address
// of the PostgreSQL database. The caller holds the module's lock.
func RecordServerStore(dataDir, module, storeID, server string) error {
	return store.SaveRecord(dataDir, store.Record{Module: module, StoreID: storeID, Server: server})
}

// RecordedStoreID returns the database ID that a data dir has saved for a module, or "" if it has saved none.
func RecordedStoreID(dataDir, module string) (storeID string, err error) {
	storeID, _, err = RecordedStore(dataDir, module)
	return storeID, err
}

// RecordedStore returns the database ID that a data dir has saved for a module, and the address of its PostgreSQL database. The
// address is "" for SQLite, and both are "" if nothing is saved.
func RecordedStore(dataDir, module string) (storeID, server string, err error) {
	record, err := store.ReadRecord(dataDir, module)
	if record == nil || err != nil {
		return "", "", err
	}
	return record.StoreID, record.Server, nil
}
