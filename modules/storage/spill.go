package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"holon/modules/storage/internal/sqlitefile"
)

const (
	// spillDir is the folder in a data dir for what the databases cannot keep in memory.
	spillDir = "tmp"
	// spillPrefix is what the database begins the names of such files with.
	spillPrefix = "etilqs_"
)

// SpillTo has the databases of this process put what does not fit into memory into dir, which is there: large sorts, and
// what they need to undo a large statement. By themselves they look for a folder of the system, and a container has none.
// The last call holds for the whole process. Such a file loses its name as soon as it is made, so that it goes with the
// process; one that a crash caught in between is removed here.
func SpillTo(ctx context.Context, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("look into the folder for large sorts: %w", err)
	}
	for _, e := range entries {
		if !IsSpill(e.Name()) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove what a crash left in the folder for large sorts: %w", err)
		}
	}
	pool, err := sqlitefile.OpenPool("file::memory:", 1)
	if err != nil {
		return err
	}
	_, err = pool.ExecContext(ctx, "PRAGMA temp_store_directory = '"+strings.ReplaceAll(dir, "'", "''")+"'")
	if err = errors.Join(err, pool.Close()); err != nil {
		return fmt.Errorf("have large sorts done in %s: %w", dir, err)
	}
	return nil
}

// IsSpill reports whether a file of this name is one that SpillTo speaks of.
func IsSpill(name string) bool { return strings.HasPrefix(name, spillPrefix) }

// spill makes the folder in the data dir and has it used.
func (f *sqliteFile) spill(ctx context.Context) error {
	dir := filepath.Join(f.dir, spillDir)
	if err := os.Mkdir(dir, 0o700); err == nil {
		heir, err := FileOwnerOf(f.dir)
		if err == nil {
			err = heir.GiveDir(dir)
		}
		if err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("make a folder for large sorts: %w", err)
	}
	return SpillTo(ctx, dir)
}
