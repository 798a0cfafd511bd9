package dbcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
)

// Params are the arguments of NewCopier.
type Params struct {
	// DataDir is the data dir that holds or receives the SQLite files. For a copy, its nodes must be stopped.
	DataDir string
	// Server is the PostgreSQL database.
	Server postgres.Config
	// Prefix begins the name of each module's schema, as in moduledb.Server.
	Prefix string
	// Store returns a module's database, not yet opened. It must have the migrations of all its components, such as the event log. If
	// server is nil, the database is an SQLite file in dataDir. Otherwise it is on PostgreSQL.
	Store func(module, dataDir string, server *moduledb.Server) (*moduledb.DB, error)
	// Node is this node's name, and may be empty. It appears in the error of another process that finds the data locked.
	Node string
	// Tell receives progress messages for the operator. It may be nil.
	Tell func(what string)

	// beforeStep is a test hook that runs before each step. An error ends the copy as a crash would.
	beforeStep func(step string) error
}

// Result describes the outcome of copying one module's data, or of a dry run that only checks it.
type Result struct {
	Module string `json:"module"`
	// StoreID is the unique ID of the copied database. It is empty if there was nothing to copy.
	StoreID string `json:"store_id,omitempty"`
	// Already is true if an earlier `holon db copy` had already copied the data.
	Already bool `json:"already,omitempty"`
	// Tables lists the tables that were verified to be equal in SQLite and PostgreSQL. After a dry run, it lists the tables that were
	// read.
	Tables []Table `json:"tables,omitempty"`
	// Replaced says where the original data is kept after the copy: in a folder, or in a renamed PostgreSQL schema.
	Replaced string `json:"replaced,omitempty"`
}

// Table holds the row count and the checksum of one table.
type Table struct {
	Name     string `json:"name"`
	Rows     int64  `json:"rows"`
	Checksum string `json:"checksum"`
}

const (
	// copyLockFile allows only one copy at a time in a data dir. Its name cannot clash with a module's lock file.
	copyLockFile = ".copy.lock"
	// stagingDirName is the folder in a data dir for the temporary files of a copy. It is removed with all its contents.
	stagingDirName = ".holon-copy"
)

// Copier copies the data of modules between SQLite and PostgreSQL, one module at a time.
type Copier struct {
	Params
	lock *disk.Lock
	// replacedName is the name of the folder for SQLite files that have been copied. It is empty until the folder is needed.
	replacedName string
}

// NewCopier locks the data dir against other copies. The caller must call Close. NewCopier returns a *disk.LockedError if another
// copy is running there.
func NewCopier(p Params) (*Copier, error) {
	if p.Tell == nil {
		p.Tell = func(string) {}
	}
	if p.beforeStep == nil {
		p.beforeStep = func(string) error { return nil }
	}
	err := disk.MkdirAllSynced(p.DataDir)
	if err != nil {
		return nil, fmt.Errorf("make data dir: %w", err)
	}
	c := &Copier{Params: p}
	if c.lock, err = disk.Acquire(filepath.Join(p.DataDir, copyLockFile), disk.ThisProcess(p.Node)); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(store.SwapFile(p.DataDir)); !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("a restore in %s was interrupted: run it again first", p.DataDir), c.lock.Release())
	}
	if err := removeStagingDir(p.DataDir); err != nil { // a crashed copy may have left it
		return nil, errors.Join(err, c.lock.Release())
	}
	return c, nil
}

// CopyToPostgres copies a module's data from its SQLite file to PostgreSQL, and moves the file aside. It does nothing for a module
// without data.
//
// Besides errors of moduledb.DB.Open and PostgreSQL, it returns:
//   - *disk.LockedError if a node has the file open;
//   - *pg.NoSchemaError if the schema is missing and the database user may not create it;
//   - *ExistsError or *store.ForeignError if the schema holds other data;
//   - *MismatchError, *IncompatibleError or *migrate.LaterSchemaError.
func (c *Copier) CopyToPostgres(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).copyToPostgres)
}

// CopyToSQLite copies a module's data from PostgreSQL to a file in the data dir, and renames the schema so that no node finds it. It
// does nothing for a module without data.
//
// Besides errors of moduledb.DB.Open and PostgreSQL, it returns:
//   - *RunningError if nodes are using the data;
//   - *ExistsError if the data dir holds, or has a record of, another store of the module;
//   - *MismatchError, *IncompatibleError or *migrate.LaterSchemaError.
func (c *Copier) CopyToSQLite(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).copyToSQLite)
}

// CheckCopyToPostgres reads all data that CopyToPostgres would copy, and changes nothing. Nodes may be running. The result describes
// the tables as they are now.
//
// The error joins one *IncompatibleError for each column that the copy would reject. Other errors are ErrPendingMigrations,
// *ExistsError, *migrate.LaterSchemaError, *pg.NoSchemaError and those of PostgreSQL.
func (c *Copier) CheckCopyToPostgres(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).dryRunCopyToPostgres)
}

// CheckCopyToSQLite is a dry run of CopyToSQLite. It reads all data that would be copied, and changes nothing. It reports problems as
// CheckCopyToPostgres does.
func (c *Copier) CheckCopyToSQLite(ctx context.Context, module string) (Result, error) {
	return c.run(ctx, module, (*moduleCopy).dryRunCopyToSQLite)
}

// Close removes the staging folder and unlocks the data dir.
func (c *Copier) Close() error { return errors.Join(removeStagingDir(c.DataDir), c.lock.Release()) }

// run connects to the schema of a module, reads the schema's state, and calls work.
func (c *Copier) run(ctx context.Context, module string, work func(*moduleCopy, context.Context) error) (_ Result, err error) {
	job := &moduleCopy{Params: c.Params, module: module, replacedDir: c.replacedDir, result: Result{Module: module}}
	schema, err := job.serverConfig().Schema(module)
	if err != nil {
		return job.result, err
	}
	pool := c.Server.Open(postgres.SessionOptions{Schema: schema, Name: presence.ApplicationName(schema, "copy"), Loose: true, Patient: true}, 1)
	defer func() { err = errors.Join(err, pool.Close()) }()
	if job.conn, err = pool.Conn(ctx); err != nil {
		return job.result, err
	}
	defer func() { err = errors.Join(err, job.conn.Close()) }()
	if job.schemaState, err = job.serverConfig().SchemaStateOf(ctx, job.conn, module); err == nil {
		err = work(job, ctx)
	}
	return job.result, err
}

// replacedDir returns the folder for the SQLite files that have been copied. The first call creates the folder.
func (c *Copier) replacedDir() (_ string, err error) {
	if c.replacedName == "" {
		c.replacedName, err = moduledb.MakeReplacedDir(c.DataDir)
	}
	return filepath.Join(c.DataDir, c.replacedName), err
}

func removeStagingDir(dataDir string) error {
	if err := os.RemoveAll(filepath.Join(dataDir, stagingDirName)); err != nil {
		return fmt.Errorf("remove the staging folder of the copy: %w", err)
	}
	return nil
}

// moduleCopy holds the state for copying one module's data, or for a dry run that only checks it.
type moduleCopy struct {
	Params
	module string
	// conn is the connection to PostgreSQL. The module's schema comes first in its search path.
	conn *sql.Conn
	// schemaState is the state of the module's schema before the copy.
	schemaState pg.SchemaState
	// replacedDir returns the folder to which a copied SQLite file moves.
	replacedDir func() (string, error)
	// result is filled in as the copy proceeds.
	result Result
}

func (c *moduleCopy) stagingDir() string { return filepath.Join(c.DataDir, stagingDirName) }

func (c *moduleCopy) schemaName() string { return c.Prefix + c.module }

func (c *moduleCopy) serverConfig() moduledb.Server {
	return moduledb.Server{Database: c.Server, Prefix: c.Prefix, Writers: 1}
}

// migrate runs the module's migrations by opening its database and closing it again. This also checks the database, and leaves an
// SQLite file without a journal.
func (c *moduleCopy) migrate(ctx context.Context, dataDir string, server *moduledb.Server) (storeID string, err error) {
	db, err := c.Store(c.module, dataDir, server)
	if err != nil {
		return "", err
	}
	if err := db.Open(ctx); err != nil {
		return "", errors.Join(err, db.Close(ctx))
	}
	err = db.CheckSchema(ctx)
	return db.StoreID(), errors.Join(err, db.Close(context.WithoutCancel(ctx)))
}

// migrateInStagingDir runs the module's migrations without changing the real data dir. It uses an empty temporary folder as the data
// dir instead. If server is nil, this creates a new SQLite file in that folder. Otherwise it migrates the PostgreSQL schema.
func (c *moduleCopy) migrateInStagingDir(ctx context.Context, server *moduledb.Server) error {
	if err := removeStagingDir(c.DataDir); err != nil {
		return err
	}
	if err := disk.MkdirWithParentOwner(c.stagingDir()); err != nil {
		return err
	}
	_, err := c.migrate(ctx, c.stagingDir(), server)
	return err
}

// hasSQLiteFile reports whether the data dir holds the module's SQLite file. A journal without its database file is an error.
func (c *moduleCopy) hasSQLiteFile() (bool, error) {
	path := filepath.Join(c.DataDir, store.FileOf(c.module))
	switch _, err := os.Stat(path); {
	case err == nil:
		return true, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	for _, suffix := range moduledb.Suffixes {
		if _, err := os.Lstat(path + suffix); err == nil {
			return false, fmt.Errorf("%s exists without its database file: put the database file back, or move the journal away", path+suffix)
		}
	}
	return false, nil
}

// inTransaction runs work in a PostgreSQL transaction, and commits if work succeeds.
func inTransaction(ctx context.Context, conn *sql.Conn, work func(*sql.Tx) error) error {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
	// With row_security off, a policy that would hide rows from the copy causes an error instead.
	if _, err := tx.ExecContext(ctx, "SET LOCAL row_security = off"); err != nil {
		return err
	}
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// compareTables reads all tables from both engines, and returns a *MismatchError if any of them differ.
func (c *moduleCopy) compareTables(ctx context.Context, server sqlconn.DBTX) (equal []Table, err error) {
	tables, err := postgresTables(ctx, server, c.module)
	if err != nil {
		return nil, err
	}
	mismatch := &MismatchError{Module: c.module, File: filepath.Join(c.DataDir, store.FileOf(c.module)), Where: c.Server.Where()}
	err = sqlite.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file sqlconn.DBTX) error {
		tables, err := matchTables(ctx, file, c.module, tables, false)
		if err != nil {
			return err
		}
		for _, t := range tables {
			sqliteSum, err := checksumTable(ctx, file, t, sqliteSelectExpr, nil)
			if err != nil {
				return err
			}
			postgresSum, err := checksumTable(ctx, server, t, postgresSelectExpr, nil)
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

// checkMigrated returns ErrPendingMigrations if a database lacks any of this binary's migrations. data is a connection to the
// database, and db supplies the migrations.
func checkMigrated(ctx context.Context, db *moduledb.DB, data sqlconn.DBTX) error {
	behind, err := db.NeedsMigration(ctx, data)
	if behind {
		return fmt.Errorf("module %s cannot be checked: %w", db.Module(), ErrPendingMigrations)
	}
	return err
}

// checkTables is the dry run of a copy: it reads and converts all tables, and lists them in the result. It continues after a table
// with invalid values, so that the error names every column with such values.
func (r *Result) checkTables(ctx context.Context, db sqlconn.DBTX, tables []*table, selectExpr func(column) string, convert valueConverter) (incompatible error) {
	for _, t := range tables {
		s, err := checksumTable(ctx, db, t, selectExpr, convert)
		if _, ok := errors.AsType[*IncompatibleError](err); err != nil && !ok {
			return err
		}
		incompatible = errors.Join(incompatible, err)
		r.Tables = append(r.Tables, Table{t.name, s.rows, s.String()})
	}
	return incompatible
}
