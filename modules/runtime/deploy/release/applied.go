package release

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"holon/modules/runtime/deploy/migrate"
)

// migrationRecord identifies a migration of the last release. Digest covers its statements, without their spelling.
type migrationRecord struct {
	Version int64  `json:"version"`
	Name    string `json:"name"`
	Digest  string `json:"digest"`
}

// compareApplied records the migrations of this release, and reports those that will never run because their number is taken.
func compareApplied(ctx context.Context, p *storePlan) error {
	last := cmp.Or(p.last, new(record))
	p.next.KnownMigrations = make(map[int64][]string)
	maps.Copy(p.next.KnownMigrations, last.KnownMigrations)
	for _, f := range p.source.Migrations().All() {
		p.next.Migrations = append(p.next.Migrations, migrationRecord{Version: f.Version, Name: f.Name, Digest: f.Digest})
		p.next.KnownMigrations[f.Version] = withLast(last.KnownMigrations[f.Version], f.Fingerprint)
	}
	if p.owner == "" {
		return nil
	}
	skipped, err := p.source.Migrations().Skipped(ctx)
	if err != nil {
		return fmt.Errorf("read the applied migrations of module %s: %w", p.Module(), err)
	}
	for _, file := range skipped {
		f := Finding{Name: p.Module() + ":" + file.Name, Level: last.levelOf(file), Module: p.Module(),
			Change: "the file differs from the migration that has run under its number, so it would not run here",
			Remedy: "Undo the change, and put it into a file with a higher number than all that have run. " +
				"Accept this if the database needs no change, as when the file only combines applied ones."}
		if f.Level != "" {
			p.findings = append(p.findings, f)
		}
	}
	return reportLate(ctx, p)
}

// reportLate refuses the migrations that would run in another order on this data than on a fresh database.
func reportLate(ctx context.Context, p *storePlan) error {
	late, err := p.source.Migrations().Late(ctx, p.pending)
	if err != nil {
		return fmt.Errorf("read the applied migrations of module %s: %w", p.Module(), err)
	}
	for _, m := range late {
		p.refuse(p.Module()+":"+m.Name, "If the file has run nowhere, give it a higher number than all that have run. "+
			"Accept this if the order does not matter.", "the file would run after a migration with a higher number")
	}
	return nil
}

// levelOf judges a skipped file. The level is empty if a release has started with its statements, which has settled the matter.
func (r *record) levelOf(file migrate.SkippedFile) Level {
	known := r.KnownMigrations[file.Version]
	before := slices.IndexFunc(r.Migrations, func(m migrationRecord) bool { return m.Version == file.Version })
	switch {
	case slices.Contains(known, file.Fingerprint):
		return ""
	case !file.MayBeAlike, known != nil:
		return Refused
	case before < 0: // nothing tells whether only a comment has changed
		return Unsafe
	case r.Migrations[before].Digest == file.Digest:
		return ""
	}
	return Refused
}
