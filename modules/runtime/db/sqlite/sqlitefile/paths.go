package sqlitefile

import (
	"os"
	"path/filepath"
)

// ResolveSymlinks follows the symbolic links in the path of a database file. SQLite keeps the journal beside the real file, which may be on
// another disk.
func ResolveSymlinks(path string) string {
	if full, err := filepath.EvalSymlinks(path); err == nil {
		return full
	}
	to, err := os.Readlink(path) // the link's target may not exist yet
	switch {
	case err != nil:
		return path
	case filepath.IsAbs(to):
		return to
	default:
		return filepath.Join(filepath.Dir(path), to)
	}
}

// JournalPath returns the path of the write-ahead log of the database file at path.
func JournalPath(path string) string { return ResolveSymlinks(path) + "-wal" }

// FileSize returns the size of a file in bytes, or 0 on any error. It does not open the file, because closing it again would release
// SQLite's locks.
func FileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}
