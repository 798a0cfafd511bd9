package release

import (
	"context"
	"fmt"
	"slices"
)

// migrationRecord identifies a migration of the last release. Digest covers its statements, without their spelling.
type migrationRecord struct {
	Version int64  `json:"version"`
	Name    string `json:"name"`
	Digest  string `json:"digest"`
}

// compareApplied records the migrations of this release, and reports those that will never run because their number is taken. A release
// that has started with such a file has settled the matter.
func compareApplied(ctx context.Context, p *storePlan) error {
	for _, f := range p.source.Migrations().All() {
		p.next.Migrations = append(p.next.Migrations, migrationRecord(f))
	}
	if p.last == nil {
		return nil
	}
	skipped, err := p.source.Migrations().Skipped(ctx)
	if err != nil {
		return fmt.Errorf("read the applied migrations of module %s: %w", p.Module(), err)
	}
	for _, file := range skipped {
		var before migrationRecord
		if i := slices.IndexFunc(p.last.Migrations, func(m migrationRecord) bool { return m.Version == file.Version }); i >= 0 {
			before = p.last.Migrations[i]
		}
		if before.Digest == file.Digest {
			continue
		}
		f := Finding{Name: p.Module() + ":" + file.Name, Level: Unsafe, Module: p.Module(),
			Change: "the file differs from the migration that has run under its number, so the difference has no effect here",
			Remedy: "Put what is new into a file with a higher number than all that have run. Accept this if the file only combines applied ones."}
		isAnotherFile := p.last.Migrations != nil && before.Name != file.Name
		isFirstFile := file.Version == p.next.Migrations[0].Version // it creates the tables, as after a squash
		if isAnotherFile && !isFirstFile && !p.goesBack() {
			f.Level = Refused
			f.Change = "the file would never run, because another migration has run under its number"
		}
		p.findings = append(p.findings, f)
	}
	return nil
}
