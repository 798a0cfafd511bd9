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

// Format is the version of the layout of this package's own tables. It is also the newest version that this release can read and
// write.
const Format = 1

// formatPart is the key of the row in holon_needs that holds the store's Format. No part or module has this name.
const formatPart = ""

// createRequirementsTable creates holon_needs in an SQLite file. The files of early releases lack it, which means format 1 and no other
// requirement.
const createRequirementsTable = `CREATE TABLE holon_needs (
	part    TEXT PRIMARY KEY,
	version INTEGER NOT NULL,
	release TEXT NOT NULL
) STRICT`

// requirement is a row of the table holon_needs. A binary may write to a store only if it meets all requirements. For the module or a
// part, version is the last breaking migration, which the binary must have. For formatPart it is the store's Format. release is the
// version of the program that added the requirement.
type requirement struct {
	part    string
	version int64
	release string
}

// NewerStoreError reports that a later release has changed a store so that this release must not write to it. This release has left
// the store unchanged.
type NewerStoreError struct {
	Module, Path string
	// Part names the module or part whose schema was changed. It is empty if the store's own [Format] was changed.
	Part string
	// Needs is the version that the store requires, and Knows is the latest version that this binary has.
	Needs, Knows int64
	// Release is the release that made the change, and This is the running release.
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

// checkRequirements returns a *NewerStoreError if this binary lacks a migration that the store requires.
func (s *migrationSet) checkRequirements(requirements []requirement) error {
	latest := s.latestVersions()
	for _, r := range requirements {
		if binaryVersion := latest[r.part]; r.part != formatPart && r.version > binaryVersion { // scanRequirements has checked the format
			return &NewerStoreError{
				Module: s.module, Path: s.location(), Part: r.part, Needs: r.version, Knows: binaryVersion, Release: r.release, This: s.release,
			}
		}
	}
	return nil
}

// updateRequirement records the last breaking migration of h that has run. With includePending it also counts the migrations that are
// about to run. owner is passed to setRequirement.
func (s *migrationSet) updateRequirement(ctx context.Context, db *sql.DB, owner string, h migrationHistory, includePending bool) error {
	dbVersion, binaryVersion, err := h.provider.GetVersions(ctx)
	if err != nil {
		return err
	}
	if includePending {
		dbVersion = binaryVersion
	}
	if dbVersion > binaryVersion {
		return nil // a later release has set the requirement, and this one meets it
	}
	version, err := h.lastBreakingVersion(dbVersion)
	if err != nil {
		return err
	}
	return s.setRequirement(ctx, db, owner, h.name, version)
}

// setRequirement records that a binary must have the given migration of a part. Version 0 removes the requirement.
//
// Release 0.1 ignores holon_needs, and so does 0.2 on PostgreSQL, but both reject the store of another module. To lock them out, the
// release is appended to the owner's name in holon_store while any requirement exists. If owner is empty, that name stays unchanged.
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

// releaseSeparator separates the module's name from the release in holon_store.module; see setRequirement.
const releaseSeparator = " of release "

// lastBreakingVersion returns the number of the last migration up to version that is marked as breaking older releases, or 0 if there
// is none. It fails on a misspelt holon directive.
func (h migrationHistory) lastBreakingVersion(version int64) (last int64, err error) {
	for _, s := range h.provider.ListSources() {
		text, err := fs.ReadFile(h.migrations, s.Path)
		if err != nil {
			return 0, err
		}
		breaks, unknown := portable.ParseDirectives(string(text))
		if breaks && s.Version <= version {
			last = max(last, s.Version)
		}
		for _, line := range unknown {
			if strings.HasPrefix(line, "-- +holon ") { // other spellings only cause a warning, because released programs contain them
				return 0, fmt.Errorf("%s: unknown line %q: %s", s.Path, line, directivesHint)
			}
		}
	}
	return last, nil
}

// readRequirements reads the requirements from table. It returns a *NewerStoreError for a store of a later Format, because nothing
// else in such a store can be interpreted.
func readRequirements(ctx context.Context, db querier, table, path, module string) ([]requirement, error) {
	rows, err := db.QueryContext(ctx, `SELECT part, version, release FROM `+table+` ORDER BY part`)
	if err != nil {
		return nil, fmt.Errorf("read which releases may write: %w", err)
	}
	return scanRequirements(rows, path, module)
}

// scanRequirements implements readRequirements for rows with the columns part, version and release. It closes rows.
func scanRequirements(rows *sql.Rows, path, module string) (requirements []requirement, err error) {
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		var r requirement
		if err := rows.Scan(&r.part, &r.version, &r.release); err != nil {
			return nil, fmt.Errorf("read which releases may write: %w", err)
		}
		if r.part == formatPart && r.version > Format {
			return nil, &NewerStoreError{Module: module, Path: path, Needs: r.version, Knows: Format, Release: r.release}
		}
		requirements = append(requirements, r)
	}
	return requirements, rows.Err()
}
