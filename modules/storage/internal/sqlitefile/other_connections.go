package sqlitefile

import (
	"net/url"
	"path/filepath"
	"strings"
	"sync"

	"modernc.org/sqlite"
)

// openedByProgram is the set of the files that this process has opened without [DSN], by their canonical paths. The driver does not report
// when a connection closes, so no entry is removed.
var openedByProgram sync.Map

// The hook is registered this early because a program may connect before it starts holon.
func init() {
	sqlite.RegisterConnectionHook(func(_ sqlite.ExecQuerierContext, dsn string) error {
		path, settings, _ := strings.Cut(dsn, "?")
		if escaped, isURI := strings.CutPrefix(path, "file:"); isURI {
			path, _ = url.PathUnescape(escaped) // a path with an invalid escape stays unknown
		}
		if !strings.Contains(settings, ownSetting+"=") && path != ":memory:" {
			openedByProgram.Store(canonicalPath(path), true)
		}
		return nil
	})
}

// ownSetting marks holon's data source names. SQLite ignores it.
const ownSetting = "_holon"

// WasOpenedByProgram reports whether code other than holon's has ever opened the file in this process, with holon's SQLite driver.
func WasOpenedByProgram(path string) (opened bool) {
	for range openedByProgram.Range { // most programs open no file, and then the path need not be resolved
		_, opened = openedByProgram.Load(canonicalPath(path))
		break
	}
	return opened
}

func canonicalPath(path string) string {
	path, _ = filepath.Abs(path) // without a working directory, no relative path can be opened
	return ResolveSymlinks(path)
}
