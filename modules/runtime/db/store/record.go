package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holon/modules/runtime/db/disk"
	"holon/transport/runtime/formats"
)

// Record is the content of the file <module>.store in a data dir, which holds the ID of the module's database. It is a separate
// file, so that the loss of the database can be detected.
type Record struct {
	formats.Mark
	Module  string `json:"module"`
	StoreID string `json:"store_id"`
	// Since is when the file <module>.store was written.
	Since time.Time `json:"since"`
	// Placed is set if an operator has deliberately installed this database, by a restore or with moduledb.Params.NewStore. The cluster then
	// prefers it to any other database of the module. The flag is cleared once the cluster has accepted the database.
	Placed bool `json:"placed,omitempty"`
	// Server is the address of the PostgreSQL database that holds the module's data. It is empty on SQLite.
	Server string `json:"server,omitempty"`
}

// recordFormat is the format version of the file <module>.store, which holds a database's ID. This release writes this version, and
// rejects later versions.
const recordFormat = 1

// tempRecordSuffix is appended to the name <module>.store while a new version of that file is being written.
const tempRecordSuffix = ".new"

// RecordFileOf returns the name of the file in which a data dir saves the ID of a module's database.
func RecordFileOf(module string) string { return module + ".store" }

// SaveRecord replaces the file <module>.store, which holds the ID of the module's database, atomically and durably.
func SaveRecord(dataDir string, record Record) error {
	module := record.Module
	record.Format = recordFormat
	record.Since = time.Now().UTC().Truncate(time.Second)
	path := filepath.Join(dataDir, RecordFileOf(module))
	text, err := json.Marshal(record)
	if err == nil {
		err = writePrivateFile(path+tempRecordSuffix, append(text, '\n'))
	}
	if err == nil {
		err = os.Rename(path+tempRecordSuffix, path)
	}
	if err == nil {
		err = disk.SyncDir(dataDir)
	}
	if err != nil {
		return fmt.Errorf("record the store of module %s in %s: %w", module, path, err)
	}
	return nil
}

// writePrivateFile creates and syncs a file that only the data dir's owner can read. It first removes any existing file at path, which
// a crash may have left. This also keeps root from writing through a symbolic link that someone has put there.
func writePrivateFile(path string, text []byte) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err == nil {
		var owner disk.FileOwner
		if owner, err = disk.FileOwnerOf(filepath.Dir(path)); err == nil {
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

// ReadRecord reads the file <module>.store, which holds the ID of the module's database. It returns nil if the file does not exist.
func ReadRecord(dataDir, module string) (*Record, error) {
	path := filepath.Join(dataDir, RecordFileOf(module))
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	record := &Record{}
	if err == nil {
		err = formats.Decode(path, text, recordFormat, record)
	}
	newer, isNewer := errors.AsType[*formats.NewerError](err)
	switch {
	case isNewer:
		return nil, newer
	case err != nil:
	case record.Module != module:
		err = fmt.Errorf("it is the record of module %q", record.Module)
	case record.StoreID == "":
		err = errors.New("it names no store")
	default:
		return record, nil
	}
	return nil, fmt.Errorf("%s, which records the store of module %s, cannot be read: %w: "+
		"if %s is the right file, remove the record, and the next start writes it again", path, module, err, FileOf(module))
}
