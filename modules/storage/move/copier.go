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

	// before is called by tests before steps; an error ends the copy as a crash would.
	before func(step string) error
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
	// copyLock lets one copy at a time work in a data dir. No module has this name.
	copyLock = ".copy.lock"
	// stageDir is the folder in a data dir where a copy keeps its work. It is removed with all that it has.
	stageDir = ".holon-copy"
)

// Mover copies the data of modules, one after the other.
type Mover struct {
	Params
	lock *storage.Lock
	// aside is the folder for files that were copied, "" before the first.
	aside string
}

// Begin takes the data dir for copies; Close must be called. Errors: *storage.LockedError when another copy is at work there.
func Begin(p Params) (*Mover, error) {
	if p.Tell == nil {
		p.Tell = func(string) {}
	}
	if p.before == nil {
		p.before = func(string) error { return nil }
	}
	err := storage.MkdirAllSynced(p.DataDir)
	if err != nil {
		return nil, fmt.Errorf("make data dir: %w", err)
	}
	m := &Mover{Params: p}
	if m.lock, err = storage.Acquire(filepath.Join(p.DataDir, copyLock), storage.ThisProcess(p.Node)); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(storage.SwapFile(p.DataDir)); !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("a restore in %s was interrupted: run it again first", p.DataDir), m.lock.Release())
	}
	if err := removeStage(p.DataDir); err != nil { // of what a crash has left
		return nil, errors.Join(err, m.lock.Release())
	}
	return m, nil
}

// ToServer copies a module's data from its file to the server, and moves the file out of the way. A module without data has no effect.
//
// Errors: *storage.LockedError when a node has the file, *storage.NoSchemaError when this account may make none, *ExistsError and
// *storage.ForeignError when the server has something else there, *DifferError, *UnlikeError, *storage.LaterSchemaError, those of
// storage.DB.Open, and the server's.
func (m *Mover) ToServer(ctx context.Context, module string) (Result, error) {
	return m.run(ctx, module, (*moduleCopy).toServer)
}

// ToFiles copies a module's data from the server to a file in the data dir, and gives the schema a name that no node looks for. A module
// without data has no effect.
//
// Errors: *RunningError when nodes use the data, *ExistsError when the data dir has, or had, other data of the module, *DifferError,
// *UnlikeError, *storage.LaterSchemaError, those of storage.DB.Open, and the server's.
func (m *Mover) ToFiles(ctx context.Context, module string) (Result, error) {
	return m.run(ctx, module, (*moduleCopy).toFiles)
}

// CheckToServer reads what ToServer would copy, and changes nothing. Nodes may be running. The result has the tables as they are now.
//
// Errors: an *UnlikeError for each column that the copy would refuse, joined; ErrBehind, *ExistsError, *storage.LaterSchemaError,
// *storage.NoSchemaError, and the server's.
func (m *Mover) CheckToServer(ctx context.Context, module string) (Result, error) {
	return m.run(ctx, module, (*moduleCopy).checkToServer)
}

// CheckToFiles is CheckToServer for ToFiles.
func (m *Mover) CheckToFiles(ctx context.Context, module string) (Result, error) {
	return m.run(ctx, module, (*moduleCopy).checkToFiles)
}

// Close gives the data dir back.
func (m *Mover) Close() error { return errors.Join(removeStage(m.DataDir), m.lock.Release()) }

// run connects to the schema of a module, reads the schema's state, and calls work.
func (m *Mover) run(ctx context.Context, module string, work func(*moduleCopy, context.Context) error) (_ Result, err error) {
	c := &moduleCopy{Params: m.Params, module: module, replacedDir: m.replacedDir, result: Result{Module: module}}
	schema, err := c.server().Schema(module)
	if err != nil {
		return c.result, err
	}
	pool := m.Server.Open(postgres.Role{Schema: schema, Name: presence.SessionName(schema, "copy"), Loose: true, Patient: true}, 1)
	defer func() { err = errors.Join(err, pool.Close()) }()
	if c.conn, err = pool.Conn(ctx); err != nil {
		return c.result, err
	}
	defer func() { err = errors.Join(err, c.conn.Close()) }()
	if c.serverState, err = c.server().SchemaStateOf(ctx, c.conn, module); err == nil {
		err = work(c, ctx)
	}
	return c.result, err
}

// replacedDir returns the folder for the SQLite files that have been copied. The first call creates the folder.
func (m *Mover) replacedDir() (_ string, err error) {
	if m.aside == "" {
		m.aside, err = storage.MakeReplacedDir(m.DataDir)
	}
	return filepath.Join(m.DataDir, m.aside), err
}

func removeStage(dataDir string) error {
	if err := os.RemoveAll(filepath.Join(dataDir, stageDir)); err != nil {
		return fmt.Errorf("remove what a copy has left: %w", err)
	}
	return nil
}

// moduleCopy is one copy, or one check, of one module's data.
type moduleCopy struct {
	Params
	module string
	// conn is the connection to PostgreSQL. The module's schema comes first in its search path.
	conn *sql.Conn
	// serverState is the state of the module's schema before the copy.
	serverState storage.SchemaState
	// replacedDir returns the folder to which a copied SQLite file moves.
	replacedDir func() (string, error)
	// result is filled in as the copy proceeds.
	result Result
}

func (c *moduleCopy) stage() string { return filepath.Join(c.DataDir, stageDir) }

func (c *moduleCopy) schema() string { return c.Prefix + c.module }

func (c *moduleCopy) server() storage.Server {
	return storage.Server{Database: c.Server, Prefix: c.Prefix, Writers: 1}
}

// prepare opens a store and closes it again: it is checked and migrated then, and has no journal.
func (c *moduleCopy) prepare(ctx context.Context, dataDir string, server *storage.Server) (storeID string, err error) {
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

// prepareInStage empties the staging folder, and migrates the store with that folder as its data dir.
func (c *moduleCopy) prepareInStage(ctx context.Context, server *storage.Server) error {
	if err := removeStage(c.DataDir); err != nil {
		return err
	}
	heir, err := storage.FileOwnerOf(c.DataDir)
	if err == nil {
		err = os.Mkdir(c.stage(), 0o700)
	}
	if err == nil {
		err = heir.GiveDir(c.stage())
	}
	if err == nil {
		_, err = c.prepare(ctx, c.stage(), server)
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
			return false, fmt.Errorf("%s is there without its file: put that back, or move it away", path+suffix)
		}
	}
	return false, nil
}

// within runs work in a transaction of the server.
func within(ctx context.Context, on *sql.Conn, work func(*sql.Tx) error) error {
	tx, err := on.BeginTx(ctx, nil)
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

// compare reads all tables on both sides, and returns a *DifferError when they are not equal.
func (c *moduleCopy) compare(ctx context.Context, server storage.DBTX) (equal []Table, err error) {
	tables, err := serverTables(ctx, server, c.module)
	if err != nil {
		return nil, err
	}
	differ := &DifferError{Module: c.module, File: filepath.Join(c.DataDir, storage.FileOf(c.module)), Where: c.Server.Where()}
	err = storage.ViewLocked(ctx, c.DataDir, c.module, func(ctx context.Context, file storage.DBTX) error {
		tables, err := matchFile(ctx, file, c.module, tables, false)
		if err != nil {
			return err
		}
		for _, t := range tables {
			here, err := sumOf(ctx, file, t, fromFile, nil)
			if err != nil {
				return err
			}
			there, err := sumOf(ctx, server, t, fromServer, nil)
			if err != nil {
				return err
			}
			if !here.equals(there) {
				differ.Tables = append(differ.Tables, t.name)
			}
			equal = append(equal, Table{t.name, here.rows, here.String()})
		}
		return nil
	})
	if err == nil && len(differ.Tables) > 0 {
		err = differ
	}
	return equal, err
}

func checkMigrated(ctx context.Context, db *storage.DB, data storage.DBTX) error {
	behind, err := db.NeedsMigration(ctx, data)
	if behind {
		return fmt.Errorf("module %s cannot be checked: %w", db.Module(), ErrBehind)
	}
	return err
}

// survey reads all tables, also after one with values that are refused.
func (r *Result) survey(ctx context.Context, db storage.DBTX, tables []*table, as func(column) string, convert converter) (refused error) {
	for _, t := range tables {
		s, err := sumOf(ctx, db, t, as, convert)
		if _, unlike := errors.AsType[*UnlikeError](err); err != nil && !unlike {
			return err
		}
		refused = errors.Join(refused, err)
		r.Tables = append(r.Tables, Table{t.name, s.rows, s.String()})
	}
	return refused
}
