package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// Open makes the data dir, takes the module's lock, opens the file or makes it, checks that it belongs to this
// module, migrates it, prepares the bound queries and starts the writer. On an error everything is as before, but for
// migrations that were applied.
//
// After a process that did not close the file, all of it is read once before anything may write to it.
//
// The data dir remembers which store it holds. When that one is gone or another is in its place, Open touches nothing
// and says so, unless Params.NewStore allows it.
//
// Errors: *LockedError when another process has the module, *UnfinishedRestoreError when a restore has exchanged some
// of its files and not all, *ForeignError for a file of another module, *CorruptError for a damaged one,
// *LostStoreError and *OtherStoreError for a store that is not there any more, the three with ErrCorrupt in their chain,
// StorageFull, and those of the file system and of migrations.
func (d *DB) Open(ctx context.Context) error {
	if err := d.takeLife(ctx); err != nil {
		return err
	}
	defer d.giveLife()
	if d.phase != phaseNew {
		return fmt.Errorf("open storage of %s: it was opened before", d.module)
	}
	defer d.progress.Store(nil)
	if err := d.start(ctx); err != nil {
		return fmt.Errorf("open storage of %s: %w", d.module, errors.Join(d.explain(err), d.release()))
	}
	d.phase = phaseOpen
	d.gate.unlock()
	return nil
}

// Claim takes the module's lock before Open does, so that a node learns at once whether another has its data. It makes the data
// dir. Close gives the lock back. Errors: *LockedError and those of the file system.
func (d *DB) Claim(ctx context.Context) error {
	if err := d.takeLife(ctx); err != nil {
		return err
	}
	defer d.giveLife()
	if d.phase != phaseNew {
		return fmt.Errorf("claim storage of %s: it was opened before", d.module)
	}
	if err := d.claim(); err != nil {
		return fmt.Errorf("open storage of %s: %w", d.module, err)
	}
	return nil
}

func (d *DB) claim() (err error) {
	if d.lock != nil {
		return nil
	}
	if err := MkdirAllSynced(d.dir); err != nil {
		return fmt.Errorf("make data dir: %w", err)
	}
	if d.server != nil {
		return nil // other nodes of this data dir may have the module too
	}
	d.lock, err = Acquire(LockFile(d.dir, d.module), ThisProcess(d.node))
	return err
}

func (d *DB) start(ctx context.Context) (err error) {
	d.corrupt.Store(nil) // by an earlier attempt; the file may have been restored since
	if err := d.claim(); err != nil {
		return err
	}
	if err := d.warnNotOnServer(); err != nil {
		return err
	}
	if d.server != nil {
		return d.server.start(ctx)
	}
	d.doing("reading its journal", 0)
	if err := d.checkRestored(); err != nil {
		return err
	}
	known, err := d.recall()
	if err != nil {
		return err
	}
	if err := d.inspect(ctx, known); err != nil {
		return err
	}
	if err := d.spill(ctx); err != nil {
		return err
	}
	if d.write, err = openPool(writerDSN(d.path), 1); err != nil {
		return err
	}
	if err := d.identify(ctx, known); err != nil {
		return err
	}
	if err := d.migrate(ctx); err != nil {
		return err
	}
	conn, err := d.write.Conn(ctx)
	if err != nil {
		return fmt.Errorf("take the writer's connection: %w", err)
	}
	d.conn = &pinned{Conn: conn}
	for _, pragma := range settled {
		if _, err := d.conn.ExecContext(ctx, pragma); err != nil {
			return fmt.Errorf("set up the writer's connection: %s: %w", pragma, err)
		}
	}
	if _, err := d.conn.ExecContext(ctx, "PRAGMA "+d.writerCache.pragma()); err != nil {
		return fmt.Errorf("limit the writer's cache: %w", err)
	}
	if _, err := d.conn.ExecContext(ctx, "PRAGMA wal_autocheckpoint = "+strconv.Itoa(journalPages)); err != nil {
		return fmt.Errorf("set when the journal is moved: %w", err)
	}
	if err := d.lookAtSpace(ctx); err != nil {
		return err
	}
	d.disk = filepath.Dir(resolve(d.path))
	d.lookAtRoom()
	if d.read, err = openPool(readerDSN(d.path, d.readerCache), readers); err != nil {
		return err
	}
	for _, b := range d.binds {
		b.room(1)
		if err := b.bindWriter(ctx, 0, unnamed{d.conn}); err != nil {
			return err
		}
		if err := b.bindReaders(ctx, unnamed{d.read}, unnamed{d.read}); err != nil {
			return err
		}
	}
	tx, err := newTransaction(ctx, d.conn)
	if err != nil {
		return err
	}
	// Last: the file is on disk with its identity, and was taken for what it is.
	if err := d.remember(); err != nil {
		return err
	}
	d.writer = newWriter(d, tx)
	go d.writer.loop(context.WithoutCancel(ctx))
	return nil
}

// busyTimeout is how long a statement waits for another program that looks into the file.
const busyTimeout = 5 * time.Second

// writerDSN describes the one connection that writes, as it is while it migrates; settled is what changes
// afterwards. The file is not made here: one that vanished must not come back empty.
func writerDSN(path string) string {
	v := url.Values{
		"mode":          {"rw"},
		"_txlock":       {"immediate"},
		"_journal_mode": {"WAL"},
		"_synchronous":  {"FULL"}, // NORMAL would lose the last commits with the machine's power
		"_foreign_keys": {"0"},
		"_pragma": {
			"cache_size(-4096)", // 4 MiB, and as much for each sort
			"journal_size_limit(" + strconv.Itoa(journalLimit) + ")", // of one that a long read made grow beyond
		},
	}
	if sizeOf(path) <= 1 { // one that holds something keeps what it has, and would be written to
		v.Set("_auto_vacuum", "INCREMENTAL")
	}
	return dsn(path, v)
}

// settled are the settings of the writer's connection once it has migrated. Foreign keys are off before, because
// rebuilding a table with them on deletes the rows that refer to it. Migrations sort and undo more than fits into memory;
// later the writer would make a file whenever many writes share a transaction, only to be able to undo each alone.
var settled = [...]string{"PRAGMA foreign_keys = ON", "PRAGMA temp_store = MEMORY"}

// readerDSN describes the connections that read; they cannot write by their mode and by their own refusal.
func readerDSN(path string, cache cacheSize) string {
	return dsn(path, url.Values{
		"mode":        {"ro"},
		"_query_only": {"1"},
		"_pragma":     {cache.pragma()},
	})
}

func dsn(path string, v url.Values) string {
	v.Set("_busy_timeout", strconv.FormatInt(busyTimeout.Milliseconds(), 10))
	v.Set("_dqs", "0")      // a misspelt column in double quotes is an error and not a string
	v.Set("_error_rc", "1") // an error's text is its own and not that of the one before
	file := url.URL{Scheme: "file", OmitHost: true, Path: path}
	// SQLite reads the query too, and knows %20 but not +.
	return file.String() + "?" + strings.ReplaceAll(v.Encode(), "+", "%20")
}

func openPool(dsn string, size int) (*sql.DB, error) {
	c, err := sqlite.NewConnector(dsn)
	if err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	db := sql.OpenDB(c)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

const (
	// largeFile is how many bytes a check reads without a word about it, and longCheck how long it may take: what an
	// operator sees of it is a start that takes longer than others.
	largeFile = 64 << 20
	longCheck = time.Second
)

// checkUnclean looks for damage in a file that the last process did not close: with the power may have gone what the
// disk had promised, and the first write to a damaged page makes it worse. A journal that is not empty tells, as Close
// leaves none.
//
// It is the quick check: it reads every page and row, but does not compare indexes with their tables, so an index that
// lacks a row or has one too many is found by backups alone. The journal is read as far as it is whole. What follows
// was not synced and so confirmed to nobody; damage amid what was synced cannot be told from that, and cuts it short.
func (d *DB) checkUnclean(ctx context.Context, bytes int64) error {
	switch journal, err := os.Stat(journalOf(d.path)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("look at journal: %w", err)
	case journal.Size() == 0:
		return nil
	default:
		bytes += journal.Size()
	}
	if bytes > largeFile {
		d.log.Info("checking the database, which was not closed", "bytes", bytes)
	}
	began := time.Now()
	pool, err := openPool(readerDSN(d.path, onceThrough), 1)
	if err != nil {
		return err
	}
	d.doing("checking", bytes)
	err = errors.Join(findDamage(ctx, pool, "quick_check"), pool.Close())
	if code(err)&0xff == codes.SQLITE_READONLY {
		return nil // as in inspectFile
	}
	if took := time.Since(began); err == nil && (bytes > largeFile || took > longCheck) {
		d.log.Info("database checked", "bytes", bytes, "took", took.String())
	}
	if _, found := errors.AsType[*damage](err); found {
		return d.spoil(err)
	}
	return err
}
