package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
	"uuid"

	codes "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

// createIdentityTable creates holon_store, whose single row holds the module's name and the database's ID. Times in the row are
// microseconds since 1970. The column "unchecked" is 1 from the start of a migration until the foreign keys have been verified.
const createIdentityTable = `CREATE TABLE holon_store (
	id         INTEGER PRIMARY KEY CHECK (id = 1),
	module     TEXT NOT NULL,
	store_id   TEXT NOT NULL,
	created_at INTEGER NOT NULL,
	unchecked  INTEGER NOT NULL DEFAULT 0,
	settled_at INTEGER,
	probed_at  INTEGER
) STRICT`

// createMarksTable creates holon_marks, a table of unique tokens that tell copies of one database apart. moduledb.DB.RecordHome adds a token
// when the file becomes a module's live database. The files of early releases lack the table.
const createMarksTable = `CREATE TABLE holon_marks (
	id   INTEGER PRIMARY KEY,
	mark TEXT NOT NULL UNIQUE
) STRICT`

// fileIdentity is holon's metadata inside an SQLite file: the database's ID, when it has been the live database, and which releases may
// write.
type fileIdentity struct {
	storeID string
	tenure  store.Tenure
	// requirements are the conditions that a binary must meet to write to the database.
	requirements []migrate.Requirement
	// lacksMarks and lacksRequirements are set if a file from an early release lacks one of holon's metadata tables: holon_marks or
	// holon_needs.
	lacksMarks, lacksRequirements bool
}

// fileSetup checks a module's SQLite file when the module starts. The file must have the database ID that the data dir has saved.
// For a new module, fileSetup creates the file and assigns an ID.
type fileSetup struct {
	file       *databaseFile
	migrations *migrate.Set
	store      *store.Tracker
	// expected holds the database ID that the data dir has saved in <module>.store. If it is nil, any database is accepted.
	expected *store.Record
}

// checkOrCreateFile checks the file before anything can write to it. It rejects a file that is damaged, belongs to another module, or
// has an unexpected ID. It creates a missing file only if the data dir expects no existing database.
func (s *fileSetup) checkOrCreateFile(ctx context.Context) error {
	info, err := os.Stat(s.file.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("stat database file: %w", err)
	}
	if err == nil && info.Size() > 1 { // SQLite treats a file of one byte as empty too
		if err := s.checkExistingFile(ctx); err != nil {
			return err
		}
		return s.file.checkAfterCrash(ctx, info.Size())
	}
	condition := "is missing"
	if err == nil {
		condition = "is empty"
	}
	// SQLite would delete a journal whose database file is missing, and the commits in it would be lost.
	hasJournal := sqlitefile.FileSize(sqlitefile.JournalPath(s.file.path)) > 0
	switch {
	case s.expected != nil:
		return s.file.markDatabaseMissing(s.expected, condition, hasJournal)
	case hasJournal:
		return s.file.markUnusable(&store.CorruptError{Module: s.file.module, Path: s.file.path,
			Err: errors.New("it " + condition + " beside its journal, which holds what was committed last: put it back, or move the journal away too")})
	}
	created, err := os.OpenFile(s.file.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("make database file: %w", err)
	}
	return errors.Join(created.Close(), disk.SyncDir(filepath.Dir(sqlitefile.ResolveSymlinks(s.file.path))))
}

// checkExistingFile checks, on a read-only connection, that the file belongs to the module, has the expected ID, and allows this
// release to write.
func (s *fileSetup) checkExistingFile(ctx context.Context) error {
	return sqlitefile.WithPool(s.file.readOnlyDSN(), func(db *sql.DB) error {
		id, err := readIdentity(ctx, db, s.file.path, s.file.module)
		switch {
		case sqlitefile.PrimaryResultCode(err) == codes.SQLITE_READONLY:
			return nil // a crash left a rollback journal that only a writer can replay; loadIdentity checks again
		case err != nil:
			return err
		}
		return s.validate(id)
	})
}

// validate rejects a file that has an unexpected database ID, or that requires a later release. id is nil for a file without tables.
func (s *fileSetup) validate(id *fileIdentity) error {
	err := s.file.checkStoreID(s.expected, id)
	if id == nil {
		return err
	}
	return errors.Join(err, s.migrations.CheckReleaseMayWrite(id.requirements, s.migrations.LatestMigrationVersions()))
}

// loadIdentity reads and validates the file's metadata, such as its module and ID. It assigns an ID to a new file, and adds the
// metadata tables that older files lack.
func (s *fileSetup) loadIdentity(ctx context.Context, pool *sql.DB) error {
	tx, err := pool.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("open database file: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	id, err := readIdentity(ctx, tx, s.file.path, s.file.module)
	if err == nil {
		err = s.validate(id)
	}
	if err != nil {
		return err
	}
	complete := id != nil && !id.lacksMarks && !id.lacksRequirements
	if id == nil {
		id, err = s.writeIdentity(ctx, tx)
	}
	if err == nil && id.lacksMarks {
		_, err = tx.ExecContext(ctx, createMarksTable)
	}
	if err == nil && id.lacksRequirements {
		err = s.writeFormatVersion(ctx, tx)
	}
	if err == nil && !complete {
		err = tx.Commit()
	}
	if err != nil {
		return fmt.Errorf("write the identity of the database file: %w", err)
	}
	s.store.SetIdentity(store.Identity{StoreID: id.storeID, Tenure: id.tenure})
	return nil
}

// writeIdentity creates the table holon_store in a new file, with the module's name and a new database ID. The caller must still
// create holon's other metadata tables, holon_marks and holon_needs.
func (s *fileSetup) writeIdentity(ctx context.Context, tx *sql.Tx) (*fileIdentity, error) {
	id := uuid.NewV7()
	if _, err := tx.ExecContext(ctx, createIdentityTable); err != nil {
		return nil, err
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO holon_store (id, module, store_id, created_at) VALUES (1, $1, $2, $3)`,
		s.file.module, id.String(), time.Now().UnixMicro())
	return &fileIdentity{storeID: id.String(), lacksMarks: true, lacksRequirements: true}, err
}

// writeFormatVersion saves the layout version of holon's own tables in a file. For that it creates holon_needs, the table that says
// which releases may write.
func (s *fileSetup) writeFormatVersion(ctx context.Context, tx *sql.Tx) error {
	if _, err := tx.ExecContext(ctx, createRequirementsTable); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO holon_needs (part, version, release) VALUES ($1, $2, $3)`, migrate.FormatPart, migrate.Format, s.migrations.Release)
	return err
}

// readIdentity reads holon's metadata from an SQLite file: the database's ID, when it has been the live database, and which releases
// may write. It returns nil for a file without tables, and a *ForeignError for a file that is not the module's.
func readIdentity(ctx context.Context, db sqlrows.Querier, path, module string) (*fileIdentity, error) {
	var tables, identityTables, marksTables, requirementsTables int
	err := db.QueryRowContext(ctx, `SELECT count(*), count(*) FILTER (WHERE name = 'holon_store'),
		count(*) FILTER (WHERE name = 'holon_marks'), count(*) FILTER (WHERE name = 'holon_needs')
		FROM sqlite_schema`).Scan(&tables, &identityTables, &marksTables, &requirementsTables)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read schema: %w", err)
	case tables == 0:
		return nil, nil
	case identityTables == 0:
		return nil, &store.ForeignError{Path: path, Module: module}
	}
	var owner string
	var id fileIdentity
	var settledAt sql.NullInt64
	err = db.QueryRowContext(ctx, `SELECT module, store_id, settled_at FROM holon_store`).Scan(&owner, &id.storeID, &settledAt)
	if id.lacksMarks = marksTables == 0; err == nil && !id.lacksMarks {
		var mark string
		err = sqlrows.ForEach(ctx, db, `SELECT mark FROM holon_marks ORDER BY id`, nil, []any{&mark}, func() { id.tenure.Marks = append(id.tenure.Marks, mark) })
	}
	if id.lacksRequirements = requirementsTables == 0; err == nil && !id.lacksRequirements {
		id.requirements, err = migrate.ReadRequirements(ctx, db, "holon_needs", path, module)
	}
	owner, _, _ = strings.Cut(owner, migrate.ReleaseSeparator)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read identity: %w", err)
	case owner != module:
		return nil, &store.ForeignError{Path: path, Module: module, Owner: owner}
	}
	if settledAt.Valid {
		id.tenure.Since = time.UnixMicro(settledAt.Int64).UTC()
	}
	return &id, nil
}

// requireIdentity reads holon's metadata from an SQLite file. Unlike readIdentity, it returns a *ForeignError for a file without
// tables.
func requireIdentity(ctx context.Context, db sqlrows.Querier, path, module string) (*fileIdentity, error) {
	id, err := readIdentity(ctx, db, path, module)
	if id == nil && err == nil {
		return nil, &store.ForeignError{Path: path, Module: module}
	}
	return id, err
}

// createRequirementsTable creates holon_needs, the table that says which releases may write to an SQLite file. The files of early
// releases lack the table. They have format 1, and any release may write to them.
const createRequirementsTable = `CREATE TABLE holon_needs (
	part    TEXT PRIMARY KEY,
	version INTEGER NOT NULL,
	release TEXT NOT NULL
) STRICT`
