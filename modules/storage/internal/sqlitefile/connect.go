// Package sqlitefile opens and checks SQLite database files. It has the connection settings for each way in which package storage uses
// a file (connect.go), the paths of a file and its journal (paths.go), and SQLite's result codes and integrity checks (errors.go).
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

	"holon/modules/storage/internal/portable"
)

// BusyTimeout is how long a statement waits for another program that looks into the file.
const BusyTimeout = 5 * time.Second

func OpenPool(dsn string, size int, wrappers ...func(driver.Connector) driver.Connector) (*sql.DB, error) {
	portable.Register()
	c, err := sqlite.NewConnector(dsn)
	if err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	for _, wrap := range wrappers {
		c = wrap(c)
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

func DSN(path string, v url.Values) string {
	v.Set("_busy_timeout", strconv.FormatInt(BusyTimeout.Milliseconds(), 10))
	v.Set("_dqs", "0")      // a misspelt column in double quotes is an error and not a string
	v.Set("_error_rc", "1") // an error's text is its own and not that of the one before
	file := url.URL{Scheme: "file", OmitHost: true, Path: path}
	// SQLite reads the query too, and knows %20 but not +.
	return file.String() + "?" + strings.ReplaceAll(v.Encode(), "+", "%20")
}

// WriterDSN describes the one connection that writes, as it is while it migrates; settled is what changes
// afterwards. The file is not made here: one that vanished must not come back empty.
func WriterDSN(path string) string {
	v := url.Values{
		"mode":          {"rw"},
		"_txlock":       {"immediate"},
		"_journal_mode": {"WAL"},
		"_synchronous":  {"FULL"}, // NORMAL would lose the last commits with the machine's power
		"_foreign_keys": {"0"},
		"_pragma": {
			"cache_size(-4096)", // 4 MiB, and as much for each sort
			"journal_size_limit(" + strconv.Itoa(MaxJournalSize) + ")", // of one that a long read made grow beyond
		},
	}
	if Size(path) <= 1 { // one that holds something keeps what it has, and would be written to
		v.Set("_auto_vacuum", "INCREMENTAL")
	}
	return DSN(path, v)
}

// ReaderDSN describes the connections that read; they cannot write by their mode and by their own refusal.
func ReaderDSN(path string, cache CacheSize) string {
	return DSN(path, url.Values{
		"mode":        {"ro"},
		"_query_only": {"1"},
		"_pragma":     {cache.Pragma()},
	})
}

// ImmutableDSN describes a connection to a file that does not change, perhaps on a disk that cannot be written to.
func ImmutableDSN(path string) string {
	return DSN(path, url.Values{
		"mode":        {"ro"},
		"immutable":   {"1"},
		"_query_only": {"1"},
		"_pragma":     {"cache_size(-16384)"},
	})
}

// CopyDSN describes a connection to a copy that nobody else has yet, so that it needs no locks: many shares have none.
// What it writes is synced by its user.
func CopyDSN(path string) string {
	return DSN(path, url.Values{"mode": {"rw"}, "nolock": {"1"}, "_journal_mode": {"OFF"}, "_synchronous": {"OFF"}})
}

// CacheSize is how many bytes a connection takes for its pages.
type CacheSize int64

// ScanCacheSize is for a connection that reads every page once, and gains nothing by keeping it.
const ScanCacheSize CacheSize = 4 << 20

// Pragma counts a page twice: SQLite keeps 4 KiB and a little, for which the allocator takes 8.
func (c CacheSize) Pragma() string { return fmt.Sprintf("cache_size(-%d)", c/2/1024) }

// MaxJournalSize is the size in bytes above which the writer restarts the journal. SQLite checkpoints the journal after every 12 MiB,
// but restarts it only if no read uses it at that moment. Under constant reads the journal would grow without limit.
const MaxJournalSize = 16 << 20
