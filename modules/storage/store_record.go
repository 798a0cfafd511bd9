package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holon/transport/formats"
)

// storeRecord is what a data dir remembers of the store of a module, in a file of its own: a database that vanished cannot
// say that it was there.
type storeRecord struct {
	formats.Mark
	Module  string `json:"module"`
	StoreID string `json:"store_id"`
	// Since is when the store was first noted here.
	Since time.Time `json:"since"`
	// Placed says that somebody put the store here on purpose, by a restore or with NewStore, and that it was no home since:
	// who remembers another store of the module is wrong.
	Placed bool `json:"placed,omitempty"`
	// Server is where the database server is that has the store, "" for one that has a file in the data dir.
	Server string `json:"server,omitempty"`
}

// recordFormat is the newest format of notes that is read, and the one written.
const recordFormat = 1

// tempRecordSuffix is what the name of a note ends in until all of it is on disk.
const tempRecordSuffix = ".new"

// RecordFileOf returns the name of the file in the data dir that remembers the module's store.
func RecordFileOf(module string) string { return module + ".store" }

// RecordStore notes that the module's file in the data dir is the store with this id, put there on purpose in the place of any
// other, on disk when it returns. The file itself is on disk by then: a note without one would keep the module from opening. The
// caller holds the module's lock.
func RecordStore(dataDir, module, storeID string) error {
	return saveRecord(dataDir, storeRecord{Module: module, StoreID: storeID, Placed: true})
}

// RecordServerStore notes that a database server has the module's store, which was a file in the data dir until now. The caller holds the
// module's lock.
func RecordServerStore(dataDir, module, storeID, server string) error {
	return saveRecord(dataDir, storeRecord{Module: module, StoreID: storeID, Server: server})
}

// RecordedStoreID returns the id of the store that a data dir holds of a module, or has held last, "" for none.
func RecordedStoreID(dataDir, module string) (storeID string, err error) {
	storeID, _, err = RecordedStore(dataDir, module)
	return storeID, err
}

// RecordedStore is Remembered, and also returns the database server that has the store, "" for a file.
func RecordedStore(dataDir, module string) (storeID, server string, err error) {
	record, err := readRecord(dataDir, module)
	if record == nil || err != nil {
		return "", "", err
	}
	return record.StoreID, record.Server, nil
}

func saveRecord(dataDir string, n storeRecord) error {
	module := n.Module
	n.Format = recordFormat
	n.Since = time.Now().UTC().Truncate(time.Second)
	path := filepath.Join(dataDir, RecordFileOf(module))
	text, err := json.Marshal(n)
	if err == nil {
		err = writeRecordFile(path+tempRecordSuffix, append(text, '\n'))
	}
	if err == nil {
		err = os.Rename(path+tempRecordSuffix, path)
	}
	if err == nil {
		err = SyncDir(dataDir)
	}
	if err != nil {
		return fmt.Errorf("record the store of module %s in %s: %w", module, path, err)
	}
	return nil
}

// writeRecordFile makes a file that only the data dir's owner reads. What a crash left of one goes first; through a link of
// that name root would write to what anybody chose.
func writeRecordFile(path string, text []byte) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err == nil {
		var owner FileOwner
		if owner, err = FileOwnerOf(filepath.Dir(path)); err == nil {
			err = owner.Give(f)
		}
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// readRecord returns nil when nothing is remembered.
func readRecord(dataDir, module string) (*storeRecord, error) {
	path := filepath.Join(dataDir, RecordFileOf(module))
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	n := &storeRecord{}
	if err == nil {
		err = formats.Decode(path, text, recordFormat, n)
	}
	newer, isNewer := errors.AsType[*formats.NewerError](err)
	switch {
	case isNewer:
		return nil, newer
	case err != nil:
	case n.Module != module:
		err = fmt.Errorf("it is the record of module %q", n.Module)
	case n.StoreID == "":
		err = errors.New("it names no store")
	default:
		return n, nil
	}
	return nil, fmt.Errorf("%s, which records the store of module %s, cannot be read: %w: "+
		"if %s is the right file, remove the record, and the next start writes it again", path, module, err, FileOf(module))
}
