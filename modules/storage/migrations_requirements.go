package storage

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqlrows"
)

// Format is the version of the layout of this package's own tables. It is also the newest version that this release can read and
// write.
const Format = 1

// formatPart is a special key in holon_needs, the table that says which releases may write to a database. Its row holds the layout
// version of this package's own tables. The other keys are names of modules or components, which are never empty.
const formatPart = ""

// createRequirementsTable creates holon_needs, the table that says which releases may write to an SQLite file. The files of early
// releases lack the table. They have format 1, and any release may write to them.
const createRequirementsTable = `CREATE TABLE holon_needs (
	part    TEXT PRIMARY KEY,
	version INTEGER NOT NULL,
	release TEXT NOT NULL
) STRICT`

// releaseRequirement is a condition that a binary must meet to write to a database, such as "has migration 7 of module users". It is a
// row of the table holon_needs.
//
// Part names the module or an attached component. Version is the number of its last migration that breaks older releases. Release is
// the version of the program that added the row.
//
// If Part is formatPart, Version is instead the [Format] that the binary must support.
type releaseRequirement struct {
	Part    string
	Version int64
	Release string
}

// NewerStoreError reports that this release must not write to a database, because a later release has made an incompatible change.
// This release has left the database unchanged.
type NewerStoreError struct {
	Module, Path string
	// Part names the module, or the component such as the event log, whose schema was changed. It is empty if the layout of this
	// package's own tables was changed.
	Part string
	// Needs is the schema or format version that the database requires. Knows is the latest version that this binary has.
	Needs, Knows int64
	// Release is the release that made the change, and This is the running release.
	Release, This string
}

// Error names the running release and the required release, and says what to do.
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

// checkReleaseMayWrite returns a *NewerStoreError if this binary lacks a migration that the database requires.
// latest is the result of latestMigrationVersions, which a frequent caller computes only once.
func (s *migrationSet) checkReleaseMayWrite(requirements []releaseRequirement, latest map[string]int64) error {
	for _, r := range requirements {
		table, isHandover := strings.CutPrefix(r.Part, handoverPrefix)
		if isHandover && (slices.Contains(s.handedOver, table) || !slices.Contains(s.ownTables(), table)) {
			continue // this release does not use the table
		}
		if binaryVersion := latest[r.Part]; r.Part != formatPart && r.Version > binaryVersion { // checkFormat has checked the format
			return &NewerStoreError{
				Module: s.module, Path: s.location(), Part: r.Part, Needs: r.Version, Knows: binaryVersion, Release: r.Release, This: s.release,
			}
		}
	}
	return nil
}

// updateRequiredMigration keeps releases that are too old from writing to the database. It finds the last applied migration of h that breaks
// older releases, and saves it as required. With includePending, the migrations that are about to run count as applied. owner is the
// module name to save, as in setRequiredMigration.
func (s *migrationSet) updateRequiredMigration(ctx context.Context, db *sql.DB, owner string, h migrationHistory, includePending bool) error {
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
	return s.setRequiredMigration(ctx, db, owner, h.name, version)
}

// setRequiredMigration records that only binaries with the given migration may write to the database. part names the module or component of
// that migration. Version 0 removes the requirement.
//
// The requirement goes into the table holon_needs. Release 0.1 ignores that table, and so does 0.2 on PostgreSQL. But both releases
// reject the database of another module. So while any requirement exists, the module name in the table holon_store becomes "<owner> of
// release <release> or later". If owner is empty, the name stays unchanged.
func (s *migrationSet) setRequiredMigration(ctx context.Context, db *sql.DB, owner, part string, version int64) error {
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

// releaseSeparator follows the module's name in the column holon_store.module, as in "users of release 1.2 or later". The longer name
// makes early releases reject a database that they must not write to.
const releaseSeparator = " of release "

// lastBreakingVersion returns the number of the last migration that its author has marked as breaking older releases. It considers
// only migrations up to version, and returns 0 if none is marked. A misspelt "+holon" comment line is an error.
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

// readReleaseRequirements reads from table the conditions that a binary must meet to write to the database. It returns a *NewerStoreError if
// holon's own tables have a newer [Format] than this binary can read.
func readReleaseRequirements(ctx context.Context, db querier, table, path, module string) ([]releaseRequirement, error) {
	var requirements []releaseRequirement
	var r releaseRequirement
	add := func() { requirements = append(requirements, r) }
	if err := sqlrows.ForEach(ctx, db, `SELECT part, version, release FROM `+table+` ORDER BY part`, nil, []any{&r.Part, &r.Version, &r.Release}, add); err != nil {
		return nil, fmt.Errorf("read which releases may write: %w", err)
	}
	return requirements, checkFormat(requirements, path, module)
}

// checkFormat returns a *NewerStoreError if the database requires a later [Format] than this binary supports.
func checkFormat(requirements []releaseRequirement, path, module string) error {
	for _, r := range requirements {
		if r.Part == formatPart && r.Version > Format {
			return &NewerStoreError{Module: module, Path: path, Needs: r.Version, Knows: Format, Release: r.Release}
		}
	}
	return nil
}
