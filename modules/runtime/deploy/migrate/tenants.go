package migrate

import (
	"context"
	"fmt"
	"slices"

	"holon/modules/runtime/db/sqlconn"
)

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
