// Package sqlitefile opens and checks SQLite database files. It has the connection settings for each way in which package moduledb uses a
// file (connect.go), the paths of a file and its journal (paths.go), and SQLite's result codes and integrity checks (errors.go). It also
// finds the line of a syntax error (syntax.go).
//
// The package is holon's machinery, and has no notion of modules.
package sqlitefile

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"modernc.org/sqlite"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/rowsecurity"
)

// BusyTimeout is how long a statement waits for a lock that another program holds on the file.
const BusyTimeout = 5 * time.Second

// NewConnector returns the connector of SQLite's driver, with each wrapper applied.
func NewConnector(dsn string, wrappers ...func(driver.Connector) driver.Connector) (driver.Connector, error) {
	portable.RegisterFunctions()
	rowsecurity.RegisterFunctions()
	c, err := sqlite.NewConnector(dsn)
	if err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	for _, wrap := range wrappers {
		c = wrap(c)
	}
	return c, nil
}

// OpenPool returns a pool of up to size connections, which stay open when idle. Each wrapper is applied to the driver's connector.
func OpenPool(dsn string, size int, wrappers ...func(driver.Connector) driver.Connector) (*sql.DB, error) {
	c, err := NewConnector(dsn, wrappers...)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(c)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

// WithPool runs fn with a pool of one connection, and closes the pool afterwards.
func WithPool(dsn string, fn func(*sql.DB) error) (err error) {
	pool, err := OpenPool(dsn, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pool.Close()) }()
	return fn(pool)
}

// Exec runs one statement on a connection of its own.
func Exec(ctx context.Context, dsn, statement string) error {
	return WithPool(dsn, func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, statement)
		return err
	})
}

// DSN returns the data source name for the SQLite file at path. It combines the given settings with the settings that all connections
// share.
func DSN(path string, settings url.Values) string {
	settings.Set("_busy_timeout", strconv.FormatInt(BusyTimeout.Milliseconds(), 10))
	settings.Set("_dqs", "0")               // a misspelt column name in double quotes is an error, not a string
	settings.Set("_error_rc", "1")          // never report the text of an earlier error
	settings.Add("_pragma", "fullfsync(1)") // on macOS, a plain fsync leaves the data in the drive's cache; other systems ignore this
	file := url.URL{Scheme: "file", OmitHost: true, Path: path}
	// SQLite parses the query too, and decodes %20 but not +.
	return file.String() + "?" + strings.ReplaceAll(settings.Encode(), "+", "%20")
}

// WriterDSN returns the data source name for the write connection, with the settings for running migrations. The connection does not
// create a missing file, so that a lost database is never replaced by an empty one. With overwritesDeleted, deleted content is replaced
// by zeros, which costs a write for each freed page.
func WriterDSN(path string, overwritesDeleted bool) string {
	v := url.Values{
		"mode":          {"rw"},
		"_txlock":       {"immediate"},
		"_journal_mode": {"WAL"},
		"_synchronous":  {"FULL"}, // the writer switches to NORMAL only for commits that it syncs in another way
		"_foreign_keys": {"0"},
		"_pragma": {
			"cache_size(-4096)", // 4 MiB, and as much again for each sort
			"journal_size_limit(" + strconv.Itoa(MaxJournalSize) + ")", // truncates a journal that has grown during a long read
		},
	}
	if overwritesDeleted {
		v.Add("_pragma", "secure_delete(1)")
	}
	if FileSize(path) <= 1 { // only for a new file: on an existing one this would write, without changing the mode
		v.Set("_auto_vacuum", "INCREMENTAL")
	}
	return DSN(path, v)
}

// ReaderDSN returns the settings for a read-only connection. Both the open mode and query_only prevent writes.
func ReaderDSN(path string, cache CacheSize) string {
	return DSN(path, url.Values{
		"mode":        {"ro"},
		"_query_only": {"1"},
		"_pragma":     {cache.Pragma()},
	})
}

// ImmutableDSN returns the settings for reading a file that does not change. It ignores any journal, and works on a read-only disk.
func ImmutableDSN(path string) string {
	return DSN(path, url.Values{
		"mode":        {"ro"},
		"immutable":   {"1"},
		"_query_only": {"1"},
		"_pragma":     {"cache_size(-16384)"},
	})
}

// BackupCopyDSN returns the settings for writing a new copy that no other process uses yet. The connection takes no locks, which many
// network shares lack. The caller must sync the file.
func BackupCopyDSN(path string) string {
	return DSN(path, url.Values{"mode": {"rw"}, "nolock": {"1"}, "_journal_mode": {"OFF"}, "_synchronous": {"OFF"}})
}

// CacheSize is the memory in bytes that a connection uses for its page cache.
type CacheSize int64

// ScanCacheSize is for a connection that reads every page once, and gains nothing from caching.
const ScanCacheSize CacheSize = 4 << 20

// Pragma returns the pragma that sets the cache size. It tells SQLite only half of c, because the cache uses twice its nominal size. A
// page needs a little over 4 KiB, which the allocator rounds up to 8 KiB.
func (c CacheSize) Pragma() string { return fmt.Sprintf("cache_size(-%d)", c/2/1024) }

// MaxJournalSize is the size in bytes above which the writer forces SQLite to reuse the write-ahead log from its beginning. SQLite
// checkpoints the log after every 12 MiB, but reuses it only if no read is running at that moment. Under constant reads the log would
// otherwise grow without limit.
const MaxJournalSize = 16 << 20
