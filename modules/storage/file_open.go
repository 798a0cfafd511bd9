package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqldriver"
	"holon/modules/storage/internal/sqlitefile"
)

func (f *file) claim() (err error) {
	if f.lock == nil {
		f.lock, err = Acquire(LockFile(f.file.dir, f.file.module), ThisProcess(f.node))
	}
	return err
}

func (f *file) start(ctx context.Context, binds []binding) (err error) {
	if err := f.prepareFile(ctx); err != nil {
		return err
	}
	if f.writer, err = f.newWriter(ctx); err != nil {
		return err
	}
	if f.read, err = f.openForModule(sqlitefile.ReaderDSN(f.file.path, f.readerCache), readers); err != nil {
		return err
	}
	for _, b := range binds {
		if err := b.bind(ctx, []DBTX{unnamed{f.conn}}, unnamed{f.read}, unnamed{f.read}); err != nil {
			return err
		}
	}
	f.preparedWrite, f.preparedRead = sqldriver.Preparing(f.conn), sqldriver.Preparing(f.read)
	if err := f.writer.tx.prepare(ctx); err != nil {
		return err
	}
	// Last: the file is on disk with its identity, and was taken for what it is.
	if err := f.store.remember(); err != nil {
		return err
	}
	go f.writer.loop(context.WithoutCancel(ctx))
	return nil
}

// prepareFile checks or creates the file, opens it for writing, and migrates it.
func (f *file) prepareFile(ctx context.Context) (err error) {
	f.file.corrupt.Store(nil) // by an earlier attempt; the file may have been restored since
	f.file.progress.doing("reading its journal", 0)
	if err := f.file.checkRestored(); err != nil {
		return err
	}
	setup := sqliteSetup{file: f.file, migrations: f.migrations, store: f.store}
	if setup.known, err = f.store.recall(); err != nil {
		return err
	}
	if err := setup.inspect(ctx); err != nil {
		return err
	}
	if err := f.file.spill(ctx); err != nil {
		return err
	}
	if f.write, err = f.openForModule(sqlitefile.WriterDSN(f.file.path), 1); err != nil {
		return err
	}
	if err := setup.identify(ctx, f.write); err != nil {
		return err
	}
	if f.opened, err = os.Stat(f.file.path); err != nil {
		return fmt.Errorf("look at database file: %w", err)
	}
	migrator := sqliteMigrator{file: f.file, migrations: f.migrations, pool: f.write}
	if err := migrator.migrate(ctx); err != nil {
		return err
	}
	return f.migrations.warnOfProblems(ctx, f.write)
}

func (f *file) stop(ctx context.Context) error {
	close(f.queue.requests)
	<-f.writer.stopped
	f.followers.end(ctx, f.writer.journal.checkpoint)
	if err := f.release(); err != nil {
		return fmt.Errorf("close storage of %s: %w", f.file.module, err)
	}
	return nil
}

// checkpoint moves the journal's content into the file, so that the file by itself is whole. What it cannot move
// stays safe in the journal, so a failure is no error of Close.
func (c *checkpointer) checkpoint(ctx context.Context) {
	if c.file.corrupt.Load() != nil {
		return
	}
	if _, err := c.conn.ExecContext(context.WithoutCancel(ctx), "PRAGMA wal_checkpoint(TRUNCATE)"); err != nil {
		c.file.log.Warn("journal not moved into the database file", "err", err)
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

// openForModule opens connections that the module's own statements run on.
func (f *file) openForModule(dsn string, size int) (*sql.DB, error) {
	if f.migrations.portable() {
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
func (f *sqliteFile) checkUnclean(ctx context.Context, bytes int64) error {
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
		f.log.Info("checking the database, which was not closed", "bytes", bytes)
	}
	began := time.Now()
	pool, err := sqlitefile.OpenPool(sqlitefile.ReaderDSN(f.path, sqlitefile.ScanCacheSize), 1)
	if err != nil {
		return err
	}
	f.progress.doing("checking", bytes)
	err = errors.Join(sqlitefile.FindDamage(ctx, pool, "quick_check"), pool.Close())
	if sqlitefile.Code(err)&0xff == codes.SQLITE_READONLY {
		return nil // as in inspectFile
	}
	if took := time.Since(began); err == nil && (bytes > largeFile || took > longCheck) {
		f.log.Info("database checked", "bytes", bytes, "took", took.String())
	}
	if _, found := errors.AsType[*sqlitefile.DamageError](err); found {
		return f.spoil(err)
	}
	return err
}
