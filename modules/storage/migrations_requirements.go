package storage

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"strings"

	"holon/modules/storage/internal/portable"
)

// Format is the layout of this package's own tables, and the newest that it reads and writes.
const Format = 1

// formatPart is the name under which holon_needs keeps the format; parts and modules have others.
const formatPart = ""

// createRequirementsTable says what a binary must know before it writes to the store: the format, and for the module and each part the
// last migration that older binaries cannot work with. release is the program's version that demanded it. Early files lack the
// table, which means format 1 and nothing else.
const createRequirementsTable = `CREATE TABLE holon_needs (
	part    TEXT PRIMARY KEY,
	version INTEGER NOT NULL,
	release TEXT NOT NULL
) STRICT`

// requirement is a row of it.
type requirement struct {
	part    string
	version int64
	release string
}

// NewerStoreError says that a later release has changed a store so that this one must not write to it. The store is as it was.
type NewerStoreError struct {
	Module, Path string
	// Part is what was changed: the module's own schema or that of a part of it, "" for the layout of the store itself.
	Part string
	// Needs is the version that a binary must know, Knows the one that this binary does.
	Needs, Knows int64
	// Release made the change, This is the one that runs.
	Release, This string
}

// Error names both releases and says what to do.
func (e *NewerStoreError) Error() string {
	what := "format"
	if e.Part != formatPart {
		what = "schema of " + e.Part
	}
	this := "this release"
	if e.This != "" {
		this = "release " + e.This
	}
	release := cmp.Or(e.Release, "(unnamed)")
	return fmt.Sprintf("release %s changed %s so that %s cannot write to it (%s %d, this one knows %d): "+
		"run %s or later, or restore a backup that was taken before the upgrade",
		release, e.Path, this, what, e.Needs, e.Knows, release)
}

// checkRequirements refuses a store that needs a later binary than this one.
func (s *migrationSet) checkRequirements(requirements []requirement) error {
	for _, n := range requirements {
		if binaryVersion := s.latestVersion(n.part); n.part != formatPart && n.version > binaryVersion { // readRequirements has checked the layout
			return &NewerStoreError{
				Module: s.module, Path: s.location(), Part: n.part, Needs: n.version, Knows: binaryVersion, Release: n.release, This: s.release,
			}
		}
	}
	return nil
}

// updateRequirement notes what a binary must know of the schema as it is, or as it will be with all migrations.
func (s *migrationSet) updateRequirement(ctx context.Context, db *sql.DB, owner string, h migrationHistory, includePending bool) error {
	dbVersion, binaryVersion, err := h.provider.GetVersions(ctx)
	if err != nil {
		return err
	}
	if includePending {
		dbVersion = binaryVersion
	}
	if dbVersion > binaryVersion {
		return nil // a later binary has said it, and this one may write
	}
	version, err := h.lastBreakingVersion(dbVersion)
	if err != nil {
		return err
	}
	return s.setRequirement(ctx, db, owner, h.name, version)
}

// setRequirement notes what a binary must know of a part from now on, 0 for nothing.
//
// Release 0.1 does not look at holon_needs, nor does 0.2 on a server, but they refuse a store that is
// another module's. So while anything is demanded, the release follows the owner's name. An empty owner leaves the name as it is.
func (s *migrationSet) setRequirement(ctx context.Context, db *sql.DB, owner, part string, version int64) error {
	var current int64
	err := db.QueryRowContext(ctx, `SELECT coalesce(max(version), 0) FROM holon_needs WHERE part = $1`, part).Scan(&current)
	if err != nil || current == version {
		return err
	}
	err = withTx(ctx, db, func(tx *sql.Tx) (err error) {
		if version == 0 {
			_, err = tx.ExecContext(ctx, `DELETE FROM holon_needs WHERE part = $1`, part)
		} else {
			_, err = tx.ExecContext(ctx, `INSERT INTO holon_needs (part, version, release) VALUES ($1, $2, $3)
			ON CONFLICT (part) DO UPDATE SET version = excluded.version, release = excluded.release
			WHERE holon_needs.version <> excluded.version`, part, version, s.release)
		}
		if err == nil && owner != "" {
			_, err = tx.ExecContext(ctx, `UPDATE holon_store SET module = $1 ||
			coalesce((SELECT $2 || release || ' or later' FROM holon_needs WHERE part <> '' OR version > 1 LIMIT 1), '')`,
				owner, releaseSeparator)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("record which releases may write: %w", err)
	}
	return nil
}

// releaseSeparator is between a module's name and the release in the owner of a store that release 0.1 must not write.
const releaseSeparator = " of release "

// lastBreakingVersion returns the last breaking migration that is not above a version, 0 for none.
func (h migrationHistory) lastBreakingVersion(version int64) (last int64, err error) {
	for _, s := range h.provider.ListSources() {
		text, err := fs.ReadFile(h.migrations, s.Path)
		if err != nil {
			return 0, err
		}
		breaks, unknown := portable.Directives(string(text))
		if breaks && s.Version <= version {
			last = max(last, s.Version)
		}
		for _, line := range unknown {
			if strings.HasPrefix(line, "-- +holon ") { // other spellings only get a warning: programs with them have been released
				return 0, fmt.Errorf("%s: unknown line %q: %s", s.Path, line, directivesHint)
			}
		}
	}
	return last, nil
}

// readRequirements returns what a store demands in its table. It refuses a store of a later format, of which nothing else can be read either.
func readRequirements(ctx context.Context, db querier, table, path, module string) ([]requirement, error) {
	rows, err := db.QueryContext(ctx, `SELECT part, version, release FROM `+table+` ORDER BY part`)
	if err != nil {
		return nil, fmt.Errorf("read which releases may write: %w", err)
	}
	return scanRequirements(rows, path, module)
}

// scanRequirements reads and closes rows of part, version and release.
func scanRequirements(rows *sql.Rows, path, module string) (requirements []requirement, err error) {
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		var n requirement
		if err := rows.Scan(&n.part, &n.version, &n.release); err != nil {
			return nil, fmt.Errorf("read which releases may write: %w", err)
		}
		if n.part == formatPart && n.version > Format {
			return nil, &NewerStoreError{Module: module, Path: path, Needs: n.version, Knows: Format, Release: n.release}
		}
		requirements = append(requirements, n)
	}
	return requirements, rows.Err()
}
