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
	if err := m.clear(); err != nil { // of what a crash has left
		return nil, errors.Join(err, m.lock.Release())
	}
	return m, nil
}

// Close gives the data dir back.
func (m *Mover) Close() error { return errors.Join(m.clear(), m.lock.Release()) }

func (m *Mover) stage() string { return filepath.Join(m.DataDir, stageDir) }

func (m *Mover) server() storage.Server {
	return storage.Server{Database: m.Server, Prefix: m.Prefix, Writers: 1}
}

// schema is the name of a module's schema.
func (m *Mover) schema(module string) string { return m.Prefix + module }

func (m *Mover) clear() error {
	if err := os.RemoveAll(m.stage()); err != nil {
		return fmt.Errorf("remove what a copy has left: %w", err)
	}
	return nil
}

// makeStage makes an empty folder for the copy of a module.
func (m *Mover) makeStage() error {
	if err := m.clear(); err != nil {
		return err
	}
	heir, err := storage.FileOwnerOf(m.DataDir)
	if err == nil {
		err = os.Mkdir(m.stage(), 0o700)
	}
	if err == nil {
		err = heir.GiveDir(m.stage())
	}
	return err
}

// prepare opens a store and closes it again: it is checked and migrated then, and has no journal.
func (m *Mover) prepare(ctx context.Context, module, dataDir string, server *storage.Server) (storeID string, err error) {
	db, err := m.Store(module, dataDir, server)
	if err != nil {
		return "", err
	}
	if err := db.Open(ctx); err != nil {
		return "", err
	}
	err = db.CheckSchema(ctx)
	return db.StoreID(), errors.Join(err, db.Close(context.WithoutCancel(ctx)))
}

// prepareServer does so on the server. What the store remembers in a data dir goes with the stage.
func (m *Mover) prepareServer(ctx context.Context, module string, anew bool) error {
	if err := m.makeStage(); err != nil {
		return err
	}
	server := m.server()
	server.Copy = anew
	_, err := m.prepare(ctx, module, m.stage(), &server)
	return err
}

// hasFile reports whether the data dir has a file of the module. A journal without its file is in the way of everything.
func (m *Mover) hasFile(module string) (bool, error) {
	path := filepath.Join(m.DataDir, storage.FileOf(module))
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

// connect returns a connection to the schema of a module.
func (m *Mover) connect(ctx context.Context, module string) (_ *sql.Conn, end func() error, err error) {
	schema, err := m.server().Schema(module)
	if err != nil {
		return nil, nil, err
	}
	pool := m.Server.Open(postgres.Role{Schema: schema, Name: presence.SessionName(schema, "copy"), Loose: true, Patient: true}, 1)
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, nil, errors.Join(err, pool.Close())
	}
	return conn, func() error { return errors.Join(conn.Close(), pool.Close()) }, nil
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
func (m *Mover) compare(ctx context.Context, module string, server storage.DBTX) (equal []Table, err error) {
	tables, err := serverTables(ctx, server, module)
	if err != nil {
		return nil, err
	}
	differ := &DifferError{Module: module, File: filepath.Join(m.DataDir, storage.FileOf(module)), Where: m.Server.Where()}
	err = storage.ViewLocked(ctx, m.DataDir, module, func(ctx context.Context, file storage.DBTX) error {
		tables, err := matchFile(ctx, file, module, tables, false)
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
