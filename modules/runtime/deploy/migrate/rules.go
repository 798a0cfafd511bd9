package migrate

import (
	"context"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
)

const (
	// RulesPart is the row of holon_needs in an SQLite file whose values and definitions follow the rules of package portable. Its version is
	// 0 while a release without those rules may still write to the file, and otherwise that of the rules.
	RulesPart = "the rules for portable modules"
	// Rules is the version of this release's rules.
	Rules = 1
)

// PortableModule describes the module for package portable.
func (s *Set) PortableModule() portable.Module {
	return portable.Module{OwnTables: s.TakenTableNames(), HasPostgresMigrations: HasPostgresFolder(s.ModuleFiles)}
}

// LacksRules reports whether the data is the file of a portable module, to which opening must first apply the rules.
func (u Unopened) LacksRules(ctx context.Context) (lacks bool, err error) {
	if u.migrations.OnPostgres || !u.migrations.IsPortable() {
		return false, nil
	}
	err = u.Read(ctx, func(db sqlconn.DBTX) error {
		has, err := u.hasRow(ctx, db, "holon_needs", RulesPart)
		lacks = !has
		return err
	})
	return lacks, err
}
