package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/rowsecurity"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// IsSharedTable reports whether a table of the module's own schema needs no policy, because it is declared as shared, or is holon's.
func (s *Set) IsSharedTable(name string) bool {
	isReserved := owntables.HasPrefix(name) || slices.Contains(s.reservedTableNames(), name)
	return s.DeclaresShared(name) || isReserved && !slices.Contains(s.ownTables(), name)
}

// DeclaresShared reports whether modules.SharedTables names a table.
func (s *Set) DeclaresShared(name string) bool {
	return slices.ContainsFunc(s.SharedTables, func(declared string) bool { return strings.EqualFold(declared, name) })
}

// TenantDeclarations returns what the module's migrations for SQLite say about its tables.
func (s *Set) TenantDeclarations() rowsecurity.Declarations {
	d := rowsecurity.Declarations{Tenant: s.Tenant, IsShared: s.IsSharedTable}
	for _, m := range s.OwnMigrations() {
		d.Follow(m.up)
	}
	return d
}

// IsOlderThanData reports whether a later release has run migrations of the module. Only that release knows whether its new tables are
// shared. prefix qualifies the name of a table.
func (s *Set) IsOlderThanData(ctx context.Context, db sqlrows.Querier, prefix string) (bool, error) {
	latest := s.LatestMigrationVersions()[s.Module]
	if latest == 0 { // there may be no table of versions
		return false, nil
	}
	var applied int64
	if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+prefix+goose.DefaultTablename).Scan(&applied); err != nil {
		return false, fmt.Errorf("read the schema version of %s: %w", s.Module, err)
	}
	return applied > latest, nil
}

// tenantsPart is the row of holon_needs in a database whose keys have tenants. It is for a [TenantsWatch]. A start compares the
// declarations instead.
const tenantsPart = "keys with tenants"

// RecordTenants adds or removes the row tenantsPart in tx, as the DB's module has tenants or not.
func (u Unopened) RecordTenants(ctx context.Context, tx sqlconn.DBTX) (err error) {
	if u.migrations.Tenant == "" {
		_, err = tx.ExecContext(ctx, u.Qualify(`DELETE FROM {holon_needs} WHERE part = $1`), tenantsPart)
		return err
	}
	const insert = `INSERT INTO {holon_needs} (part, version, release) VALUES ($1, 1, $2) ON CONFLICT DO NOTHING`
	_, err = tx.ExecContext(ctx, u.Qualify(insert), tenantsPart, u.migrations.Release)
	return err
}

// TenantsWatch notices that another release has changed the keys of the module's work, while this node had lost its lease.
type TenantsWatch struct {
	// hasAgreed is true once the data has had the keys of this release. A node takes its lease before it changes the keys.
	hasAgreed bool
}

// Check returns an error if the node must not write any more.
func (w *TenantsWatch) Check(s *Set, requirements []Requirement) error {
	hasKeysWithTenants := slices.ContainsFunc(requirements, func(r Requirement) bool { return r.Part == tenantsPart })
	if hasKeysWithTenants == (s.Tenant != "") {
		w.hasAgreed = true
	} else if w.hasAgreed {
		return fmt.Errorf("another release has added or removed the tenants of module %s, so this one would not find its work: replace this node", s.Module)
	}
	return nil
}
