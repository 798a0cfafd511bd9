package sqlitefile

import (
	"os"
	"path/filepath"
)

// Resolve returns where a database file is in truth. One that is a link to another disk has its journal there too:
// that is where the database keeps it.
func Resolve(path string) string {
	if full, err := filepath.EvalSymlinks(path); err == nil {
		return full
	}
	to, err := os.Readlink(path) // to a file that is not there yet
	switch {
	case err != nil:
		return path
	case filepath.IsAbs(to):
		return to
	default:
		return filepath.Join(filepath.Dir(path), to)
	}
}

func JournalPath(path string) string { return Resolve(path) + "-wal" }

// Size asks for the file by its name: opening and closing it would drop the database's locks.
func Size(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}
