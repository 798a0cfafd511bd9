package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlitefile"
)

func (f *file) claim() (err error) {
	if f.lock == nil {
		f.lock, err = Acquire(LockFile(f.db.dir, f.db.module), ThisProcess(f.db.node))
	}
	return err
}

func (f *file) start(ctx context.Context) (err error) {
	f.corrupt.Store(nil) // by an earlier attempt; the file may have been restored since
	f.db.doing("reading its journal", 0)
	if err := f.checkRestored(); err != nil {
		return err
	}
	known, err := f.db.recall()
	if err != nil {
		return err
	}
	if err := f.inspect(ctx, known); err != nil {
		return err
	}
	if err := f.spill(ctx); err != nil {
		return err
	}
	if f.write, err = f.openForModule(sqlitefile.WriterDSN(f.path), 1); err != nil {
		return err
	}
	if err := f.identify(ctx, known); err != nil {
		return err
	}
	if err := f.migrate(ctx); err != nil {
		return err
	}
	if err := f.db.warnOfProblems(ctx, f.write); err != nil {
		return err
	}
	conn, err := f.write.Conn(ctx)
	if err != nil {
		return fmt.Errorf("take the writer's connection: %w", err)
	}
	f.conn = &pinned{Conn: conn}
	for _, pragma := range settled {
		if _, err := f.conn.ExecContext(ctx, pragma); err != nil {
			return fmt.Errorf("set up the writer's connection: %s: %w", pragma, err)
		}
	}
	if _, err := f.conn.ExecContext(ctx, "PRAGMA "+f.writerCache.Pragma()); err != nil {
		return fmt.Errorf("limit the writer's cache: %w", err)
	}
	if _, err := f.conn.ExecContext(ctx, "PRAGMA wal_autocheckpoint = "+strconv.Itoa(journalPages)); err != nil {
		return fmt.Errorf("set when the journal is moved: %w", err)
	}
	if err := f.lookAtSpace(ctx); err != nil {
		return err
	}
	f.disk = filepath.Dir(sqlitefile.Resolve(f.path))
	f.lookAtRoom()
	if f.read, err = f.openForModule(sqlitefile.ReaderDSN(f.path, f.readerCache), readers); err != nil {
		return err
	}
	for _, b := range f.db.binds {
		b.room(1)
		if err := b.bindWriter(ctx, 0, unnamed{f.conn}); err != nil {
			return err
		}
		if err := b.bindReaders(ctx, unnamed{f.read}, unnamed{f.read}); err != nil {
			return err
		}
	}
	f.preparedWrite, f.preparedRead = sqldriver.Preparing(f.conn), sqldriver.Preparing(f.read)
	tx, err := newTransaction(ctx, f.conn, f.tail, f.twice)
	if err != nil {
		return err
	}
	// Last: the file is on disk with its identity, and was taken for what it is.
	if err := f.db.remember(); err != nil {
		return err
	}
	f.writer = newWriter(f, tx)
	go f.writer.loop(context.WithoutCancel(ctx))
	return nil
}

func (f *file) stop(ctx context.Context) error {
	close(f.queue)
	<-f.writer.stopped
	f.followers.end(ctx, f.checkpoint)
	if err := f.release(); err != nil {
		return fmt.Errorf("close storage of %s: %w", f.db.module, err)
	}
	return nil
}

// checkpoint moves the journal's content into the file, so that the file by itself is whole. What it cannot move
// stays safe in the journal, so a failure is no error of Close.
func (f *file) checkpoint(ctx context.Context) {
	if f.corrupt.Load() != nil {
		return
	}
	if _, err := f.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		f.db.log.Warn("journal not moved into the database file", "err", err)
	}
}

// release gives back all that start took, readers first: the last connection to close tidies up, and only the
// writer's can.
func (f *file) release() error {
	var errs []error
	if f.read != nil {
		errs = append(errs, f.read.Close())
	}
	if f.conn != nil {
		errs = append(errs, f.conn.Close())
	}
	if f.write != nil {
		errs = append(errs, f.write.Close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Release())
	}
	f.read, f.conn, f.write, f.lock = nil, nil, nil, nil
	return errors.Join(errs...)
}

// settled are the settings of the writer's connection once it has migrated. Before that, runMigration turns foreign keys on or
// off for each migration. Migrations sort and undo more than fits into memory;
// later the writer would make a file whenever many writes share a transaction, only to be able to undo each alone.
var settled = [...]string{"PRAGMA foreign_keys = ON", "PRAGMA temp_store = MEMORY"}

// openForModule opens connections that the module's own statements run on.
func (f *file) openForModule(dsn string, size int) (*sql.DB, error) {
	if f.db.portable() {
		return sqlitefile.OpenPool(dsn, size, portable.Wrap)
	}
	return sqlitefile.OpenPool(dsn, size)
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
func (f *file) checkUnclean(ctx context.Context, bytes int64) error {
	switch journal, err := os.Stat(sqlitefile.JournalPath(f.path)); {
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
		f.db.log.Info("checking the database, which was not closed", "bytes", bytes)
	}
	began := time.Now()
	pool, err := sqlitefile.OpenPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), 1)
	if err != nil {
		return err
	}
	f.db.doing("checking", bytes)
	err = errors.Join(sqlitefile.FindDamage(ctx, pool, "quick_check"), pool.Close())
	if sqlitefile.Code(err)&0xff == codes.SQLITE_READONLY {
		return nil // as in inspectFile
	}
	if took := time.Since(began); err == nil && (bytes > largeFile || took > longCheck) {
		f.db.log.Info("database checked", "bytes", bytes, "took", took.String())
	}
	if _, found := errors.AsType[*sqlitefile.DamageError](err); found {
		return f.spoil(err)
	}
	return err
}
