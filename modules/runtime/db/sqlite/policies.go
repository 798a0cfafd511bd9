package sqlite

import (
	"context"
	"fmt"
	"strings"

	"holon/modules/runtime/db/rowsecurity"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/tenanttables"
	"holon/modules/runtime/deploy/migrate"
)

// readPolicies reads the schema of a module with tenants, and describes where its policies would not keep them apart.
func readPolicies(ctx context.Context, db sqlrows.Querier, migrations *migrate.Set) (_ *rowsecurity.Schema, gaps string, err error) {
	declared := migrations.TenantDeclarations()
	isOlder, err := migrations.IsOlderThanData(ctx, db, "")
	if err == nil && isOlder {
		declared.Later, err = rowsecurity.ReadSaved(ctx, db)
	}
	if err != nil {
		return nil, "", err
	}
	schema, err := rowsecurity.ReadSchema(ctx, db, declared)
	if err != nil {
		return nil, "", err
	}
	return schema, strings.Join(schema.Gaps(), "; "), nil
}

// TenantTables returns what the start has found. Later statements can create only shared tables.
func (e *Engine) TenantTables(context.Context) (tenanttables.Declarations, error) {
	return tenanttables.Declarations{Tables: e.policies.Schema().Tables()}, nil
}

// enforcePolicies makes all later statements of a module with tenants run as their tenant. It must follow newWriter, because a change of
// temp_store drops the temporary triggers.
func (e *Engine) enforcePolicies(ctx context.Context) error {
	if e.policies == nil {
		return nil
	}
	schema, gaps, err := readPolicies(ctx, e.writeConn.Conn, &e.parts.Migrations)
	if err != nil {
		return err
	}
	if gaps != "" {
		return fmt.Errorf("policies would not keep its tenants apart: %s", gaps)
	}
	return e.policies.Activate(ctx, schema, e.writeConn.Conn)
}
