package migrate

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// Format is the version of the layout of holon's own tables. It is also the newest version that this release can read and
// write.
const Format = 1

// FormatPart is a special key in holon_needs, the table that says which releases may write to a database. Its row holds the layout
// version of holon's own tables. The other keys are names of modules or components, which are never empty.
const FormatPart = ""

// Requirement is a condition that a binary must meet to write to a database, such as "has migration 7 of module users". It is a
// row of the table holon_needs.
//
// Part names the module or an attached component. Version is the number of its last migration that breaks older releases. Release is
// the version of the program that added the row.
//
// If Part is FormatPart, Version is instead the [Format] that the binary must support.
type Requirement struct {
	Part    string
	Version int64
	Release string
}

// NewerStoreError reports that this release must not write to a database, because a later release has made an incompatible change.
// This release has left the database unchanged.
type NewerStoreError struct {
	Module, Path string
	// Part names the module, or the component such as the event log, whose schema was changed. It is empty if the layout of
	// holon's own tables was changed.
	Part string
	// Needs is the schema or format version that the database requires. Knows is the latest version that this binary has.
	Needs, Knows int64
	// Release is the release that made the change, and This is the running release.
	Release, This string
}

// Error names the running release and the required release, and says what to do.
func (e *NewerStoreError) Error() string {
	what := "format"
	if e.Part != FormatPart {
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

// CheckReleaseMayWrite returns a *NewerStoreError if this binary lacks a migration that the database requires.
// latest is the result of LatestMigrationVersions, which a frequent caller computes only once.
func (s *Set) CheckReleaseMayWrite(requirements []Requirement, latest map[string]int64) error {
	for _, r := range requirements {
		if r.Part == FormatPart {
			continue // CheckFormat has checked the format
		}
		if r.Part == tenantsPart || r.Part == ErasuresPart && r.Version == 1 || r.Part == RulesPart && r.Version <= Rules {
			continue
		}
		if table, isHandover := strings.CutPrefix(r.Part, handoverPrefix); isHandover && !s.stillUsesTable(table) {
			continue
		}
		if binaryVersion := latest[r.Part]; r.Version > binaryVersion {
			return &NewerStoreError{
				Module: s.Module, Path: s.Location(), Part: r.Part, Needs: r.Version, Knows: binaryVersion, Release: r.Release, This: s.Release,
			}
		}
	}
	return nil
}

// stillUsesTable reports whether this release would write to a table that a later release has handed over to another module.
func (s *Set) stillUsesTable(table string) bool {
	return !slices.Contains(s.HandedOver, table) && slices.Contains(s.ownTables(), table)
}

// UpdateRequiredMigration keeps releases that are too old from writing to the database. It finds the last applied migration of h that breaks
// older releases, and saves it as required. With includePending, the migrations that are about to run count as applied.
func (s *Set) UpdateRequiredMigration(ctx context.Context, db *sql.DB, h History, includePending bool) error {
	dbVersion, binaryVersion, err := h.LatestVersions(ctx)
	if err != nil {
		return err
	}
	if includePending {
		dbVersion = binaryVersion
	}
	if dbVersion > binaryVersion {
		return nil // a later release has set the requirement, and this one meets it
	}
	version, err := h.LastBreakingVersion(dbVersion)
	if err != nil {
		return err
	}
	return s.SetRequiredMigration(ctx, db, h.Name, version)
}

// SetRequiredMigration records in the table holon_needs that only binaries with the given migration may write to the database. part names
// the module or component of that migration. Version 0 removes the requirement.
func (s *Set) SetRequiredMigration(ctx context.Context, db *sql.DB, part string, version int64) error {
	var current int64
	err := db.QueryRowContext(ctx, `SELECT coalesce(max(version), 0) FROM holon_needs WHERE part = $1`, part).Scan(&current)
	if err != nil || current == version {
		return err
	}
	err = sqlconn.WithTx(ctx, db, func(tx *sql.Tx) (err error) {
		if version == 0 {
			_, err = tx.ExecContext(ctx, `DELETE FROM holon_needs WHERE part = $1`, part)
			return err
		}
		_, err = tx.ExecContext(ctx, `INSERT INTO holon_needs (part, version, release) VALUES ($1, $2, $3)
			ON CONFLICT (part) DO UPDATE SET version = excluded.version, release = excluded.release
			WHERE holon_needs.version <> excluded.version`, part, version, s.Release)
		return err
	})
	if err != nil {
		return fmt.Errorf("record which releases may write: %w", err)
	}
	return nil
}

// ReleaseSeparator may follow the module's name in the column holon_store.module, as in "users of release 1.2 or later". Release 0.6 writes
// such a name with each requirement.
const ReleaseSeparator = " of release "

// ReadRequirements reads from table the conditions that a binary must meet to write to the database. It returns a *NewerStoreError if
// holon's own tables have a newer [Format] than this binary can read.
func ReadRequirements(ctx context.Context, db sqlrows.Querier, table, path, module string) ([]Requirement, error) {
	var requirements []Requirement
	var r Requirement
	add := func() { requirements = append(requirements, r) }
	if err := sqlrows.ForEach(ctx, db, `SELECT part, version, release FROM `+table+` ORDER BY part`, nil, []any{&r.Part, &r.Version, &r.Release}, add); err != nil {
		return nil, fmt.Errorf("read which releases may write: %w", err)
	}
	return requirements, CheckFormat(requirements, path, module)
}

// CheckFormat returns a *NewerStoreError if the database requires a later [Format] than this binary supports.
func CheckFormat(requirements []Requirement, path, module string) error {
	for _, r := range requirements {
		if r.Part == FormatPart && r.Version > Format {
			return &NewerStoreError{Module: module, Path: path, Needs: r.Version, Knows: Format, Release: r.Release}
		}
	}
	return nil
}
