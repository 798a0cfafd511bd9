package move

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holon/modules/storage"
	"holon/modules/storage/internal/presence"
	"holon/modules/storage/postgres"
)

// Params are what To and From need.
type Params struct {
	// DataDir is where the files are, or go. Its nodes are stopped.
	DataDir string
	// Server is the database on a server.
	Server postgres.Config
	// Prefix is storage.Server.Prefix.
	Prefix string
	// Store returns a module's database that is not open yet, with the module's parts: in a data dir, or on a server.
	Store func(module, dataDir string, server *storage.Server) (*storage.DB, error)
	// Node is told to those who find the data locked; it may be empty.
	Node string
	// Tell is told what is done now; it may be nil.
	Tell func(what string)

	// beforeStep is called by tests before steps; an error ends the copy as a crash would.
	beforeStep func(step string) error
}

// Result is what became of a module's data.
type Result struct {
	Module string `json:"module"`
	// StoreID is "" when there was nothing to copy.
	StoreID string `json:"store_id,omitempty"`
	// Already says that an earlier copy had done it.
	Already bool `json:"already,omitempty"`
	// Tables were found equal on both sides.
	Tables []Table `json:"tables,omitempty"`
	// Replaced is where the data is now that was copied: a folder, or a schema of the server.
	Replaced string `json:"replaced,omitempty"`
}

// Table is what both sides have of a table.
type Table struct {
	Name     string `json:"name"`
	Rows     int64  `json:"rows"`
	Checksum string `json:"checksum"`
}

const (
	// copyLockFile lets one copy at a time work in a data dir. No module has this name.
	copyLockFile = ".copy.lock"
	// stagingDirName is the folder in a data dir where a copy keeps its work. It is removed with all that it has.
	stagingDirName = ".holon-copy"
)

// Copier copies the data of modules, one after the other.
type Copier struct {
	Params
	lock *storage.Lock
	// replacedName is the folder for files that were copied, "" before the first.
	replacedName string
}

// NewCopier takes the data dir for copies; Close must be called. Errors: *storage.LockedError when another copy is at work there.
func NewCopier(p Params) (*Copier, error) {
	if p.Tell == nil {
		p.Tell = func(string) {}
	}
	if p.beforeStep == nil {
		p.beforeStep = func(string) error { return nil }
	}
	err := storage.MkdirAllSynced(p.DataDir)
	if err != nil {
		return nil, fmt.Errorf("make data dir: %w", err)
	}
	c := &Copier{Params: p}
	if c.lock, err = storage.Acquire(filepath.Join(p.DataDir, copyLockFile), storage.ThisProcess(p.Node)); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(storage.SwapFile(p.DataDir)); !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("a restore in %s was interrupted: run it again first", p.DataDir), c.lock.Release())
	}
	if err := removeStagingDir(p.DataDir); err != nil { // of what a crash has left
		return nil, errors.Join(err, c.lock.Release())
	}
	return c, nil
}

// CopyToPostgres copies a module's data from its file to the server, and moves the file out of the way. A module without data has no effect.
//
// Errors: *storage.LockedError when a node has the file, *storage.NoSchemaError when this account may make none, *ExistsError and
// *storage.ForeignError when the server has something else there, *MismatchError, *IncompatibleError, *storage.LaterSchemaError, those of
// storage.DB.Open, and the server's.
func (c *Copier) CopyToPostgres(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).copyToPostgres)
}

// CopyToSQLite copies a module's data from the server to a file in the data dir, and gives the schema a name that no node looks for. A module
// without data has no effect.
//
// Errors: *RunningError when nodes use the data, *ExistsError when the data dir has, or had, other data of the module, *MismatchError,
// *IncompatibleError, *storage.LaterSchemaError, those of storage.DB.Open, and the server's.
func (c *Copier) CopyToSQLite(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).copyToSQLite)
}

// CheckCopyToPostgres reads what CopyToPostgres would copy, and changes nothing. Nodes may be running. The result has the tables as they are now.
//
// Errors: an *IncompatibleError for each column that the copy would refuse, joined; ErrPendingMigrations, *ExistsError, *storage.LaterSchemaError,
// *storage.NoSchemaError, and the server's.
func (c *Copier) CheckCopyToPostgres(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).checkCopyToPostgres)
}

// CheckCopyToSQLite is CheckCopyToPostgres for CopyToSQLite.
func (c *Copier) CheckCopyToSQLite(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).checkCopyToSQLite)
}

// Close gives the data dir back.
func (c *Copier) Close() error { return errors.Join(removeStagingDir(c.DataDir), c.lock.Release()) }

// run connects to the schema of a module, reads the schema's state, and calls work.
func (c *Copier) run(ctx context.Context, module string, work func(*moduleCopy, context.Context) error) (_ Result, err error) {
	job := &moduleCopy{Params: c.Params, module: module, replacedDir: c.replacedDir, result: Result{Module: module}}
	schema, err := job.server().Schema(module)
	if err != nil {
		return job.result, err
	}
	pool := c.Server.Open(postgres.SessionOptions{Schema: schema, Name: presence.SessionName(schema, "copy"), Loose: true, Patient: true}, 1)
	defer func() { err = errors.Join(err, pool.Close()) }()
	if job.conn, err = pool.Conn(ctx); err != nil {
		return job.result, err
	}
	defer func() { err = errors.Join(err, job.conn.Close()) }()
	if job.schemaState, err = job.server().SchemaStateOf(ctx, job.conn, module); err == nil {
		err = work(job, ctx)
	}
	return job.result, err
}

// replacedDir returns the folder for the SQLite files that have been copied. The first call creates the folder.
func (c *Copier) replacedDir() (_ string, err error) {
	if c.replacedName == "" {
		c.replacedName, err = storage.MakeReplacedDir(c.DataDir)
	}
	return filepath.Join(c.DataDir, c.replacedName), err
}

func removeStagingDir(dataDir string) error {
	if err := os.RemoveAll(filepath.Join(dataDir, stagingDirName)); err != nil {
		return fmt.Errorf("remove the staging folder of the copy: %w", err)
	}
	return nil
}

// moduleCopy is one copy, or one check, of one module's data.
type moduleCopy struct {
	Params
	module string
	// conn is the connection to PostgreSQL. The module's schema comes first in its search path.
	conn *sql.Conn
	// schemaState is the state of the module's schema before the copy.
	schemaState storage.SchemaState
	// replacedDir returns the folder to which a copied SQLite file moves.
	replacedDir func() (string, error)
	// result is filled in as the copy proceeds.
	result Result
}

func (c *moduleCopy) stagingDir() string { return filepath.Join(c.DataDir, stagingDirName) }

func (c *moduleCopy) schemaName() string { return c.Prefix + c.module }

func (c *moduleCopy) server() storage.Server {
	return storage.Server{Database: c.Server, Prefix: c.Prefix, Writers: 1}
}

// migrate opens a store and closes it again: it is checked and migrated then, and has no journal.
func (c *moduleCopy) migrate(ctx context.Context, dataDir string, server *storage.Server) (storeID string, err error) {
	db, err := c.Store(c.module, dataDir, server)
	if err != nil {
		return "", err
	}
	if err := db.Open(ctx); err != nil {
		return "", err
	}
	err = db.CheckSchema(ctx)
	return db.StoreID(), errors.Join(err, db.Close(context.WithoutCancel(ctx)))
}

// migrateInStagingDir empties the staging folder, and migrates the store with that folder as its data dir.
func (c *moduleCopy) migrateInStagingDir(ctx context.Context, server *storage.Server) error {
	if err := removeStagingDir(c.DataDir); err != nil {
		return err
	}
	owner, err := storage.FileOwnerOf(c.DataDir)
	if err == nil {
		err = os.Mkdir(c.stagingDir(), 0o700)
	}
	if err == nil {
		err = owner.GiveDir(c.stagingDir())
	}
	if err == nil {
		_, err = c.migrate(ctx, c.stagingDir(), server)
	}
	return err
}

// hasFile reports whether the data dir has a file of the module. A journal without its file is in the way of everything.
func (c *moduleCopy) hasFile() (bool, error) {
	path := filepath.Join(c.DataDir, storage.FileOf(c.module))
	switch _, err := os.Stat(path); {
	case err == nil:
		return true, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	for _, suffix := range storage.Suffixes {
		if _, err := os.Lstat(path + suffix); err == nil {
			return false, fmt.Errorf("%s exists without its database file: put the database file back, or move the journal away", path+suffix)
		}
	}
	return false, nil
}

// inTransaction runs work in a transaction of the server.
func inTransaction(ctx context.Context, conn *sql.Conn, work func(*sql.Tx) error) error {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
	// With this, a policy that would hide rows from the copy is an error.
	if _, err := tx.ExecContext(ctx, "SET LOCAL row_security = off"); err != nil {
		return err
	}
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// compareTables reads all tables on both sides, and returns a *MismatchError when they are not equal.
func (c *moduleCopy) compareTables(ctx context.Context, server storage.DBTX) (equal []Table, err error) {
	tables, err := postgresTables(ctx, server, c.module)
	if err != nil {
		return nil, err
	}
	mismatch := &MismatchError{Module: c.module, File: filepath.Join(c.DataDir, storage.FileOf(c.module)), Where: c.Server.Where()}
	err = storage.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file storage.DBTX) error {
		tables, err := matchTables(ctx, file, c.module, tables, false)
		if err != nil {
			return err
		}
		for _, t := range tables {
			sqliteSum, err := checksumTable(ctx, file, t, selectFromSQLite, nil)
			if err != nil {
				return err
			}
			postgresSum, err := checksumTable(ctx, server, t, selectFromPostgres, nil)
			if err != nil {
				return err
			}
			if !sqliteSum.equals(postgresSum) {
				mismatch.Tables = append(mismatch.Tables, t.name)
			}
			equal = append(equal, Table{t.name, sqliteSum.rows, sqliteSum.String()})
		}
		return nil
	})
	if err == nil && len(mismatch.Tables) > 0 {
		err = mismatch
	}
	return equal, err
}

func checkMigrated(ctx context.Context, db *storage.DB, data storage.DBTX) error {
	behind, err := db.NeedsMigration(ctx, data)
	if behind {
		return fmt.Errorf("module %s cannot be checked: %w", db.Module(), ErrPendingMigrations)
	}
	return err
}

// checkTables reads all tables, also after one with values that are refused.
func (r *Result) checkTables(ctx context.Context, db storage.DBTX, tables []*table, selectExpr func(column) string, convert converter) (refused error) {
	for _, t := range tables {
		s, err := checksumTable(ctx, db, t, selectExpr, convert)
		if _, incompatible := errors.AsType[*IncompatibleError](err); err != nil && !incompatible {
			return err
		}
		refused = errors.Join(refused, err)
		r.Tables = append(r.Tables, Table{t.name, s.rows, s.String()})
	}
	return refused
}
