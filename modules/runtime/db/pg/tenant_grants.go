package pg

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/pg/tenantrole"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// tenantGrants gives the tenants' role its rights in the schemas of a module. The role may read and change rows, except through a relation
// that bypasses the policies and cannot have its own: a partition, a materialized view or a foreign table. TRUNCATE would bypass them too.
// Default privileges would also cover such a relation, if the module creates it while it runs.
//
// The role may also use each schema of the search path. PostgreSQL would silently skip it otherwise, and take another operator or function.
type tenantGrants struct {
	protection tenantProtection
}

// grantChanges has two scripts with the statements that are still needed: those that the node's role can run, and the others.
type grantChanges struct{ own, ofOthers string }

// selectGrantChanges returns grantChanges. It has the parameters of protectedTables.
const selectGrantChanges = protectedTables + `,
	relations AS (SELECT oid, relkind, oid IN (SELECT oid FROM withheld) AS is_withheld
		FROM pg_class c WHERE relnamespace IN (SELECT oid FROM schemas) AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')),
	lacking AS (SELECT oid, needed, CASE relkind WHEN 'S' THEN has_sequence_privilege(oid, needed || ' WITH GRANT OPTION')
				ELSE has_table_privilege(oid, needed || ' WITH GRANT OPTION') END AS is_own
		FROM relations, unnest(CASE relkind WHEN 'S' THEN '{USAGE, SELECT, UPDATE}' ELSE '{SELECT, INSERT, UPDATE, DELETE}' END::text[]) AS needed
		WHERE NOT is_withheld AND CASE relkind
			WHEN 'S' THEN has_sequence_privilege(oid, needed) AND NOT has_sequence_privilege($3::name, oid, needed)
			ELSE has_table_privilege(oid, needed) AND NOT has_table_privilege($3::name, oid, needed) END),
	changes AS (
		SELECT format('GRANT USAGE ON SCHEMA %I TO %I;', nspname, $3::text) AS statement, has_schema_privilege(oid, 'USAGE WITH GRANT OPTION') AS is_own
			FROM pg_namespace WHERE (oid IN (SELECT oid FROM schemas) OR nspname = ANY (current_schemas(false)) AND oid <> pg_my_temp_schema())
				AND NOT has_schema_privilege($3::name, oid, 'USAGE')
		UNION ALL SELECT format('GRANT %s ON %s TO %I;', string_agg(needed, ', '), oid::regclass, $3::text), is_own FROM lacking GROUP BY oid, is_own
		UNION ALL SELECT format('REVOKE ALL ON %s FROM %I;', oid::regclass, $3::text), true FROM relations
			WHERE is_withheld AND has_table_privilege($3::name, oid, 'SELECT, INSERT, UPDATE, DELETE'))
	SELECT coalesce(string_agg(statement, ' ') FILTER (WHERE is_own), ''), coalesce(string_agg(statement, ' ') FILTER (WHERE NOT is_own), '') FROM changes`

// lockGrants takes the advisory lock of nodes that change rights. Without it, the second of two would fail.
func lockGrants(ctx context.Context, tx database.DBTxConn) error {
	const key int64 = 0x686f6c6f6e_74_67
	_, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock($1)`, key)
	return err
}

// apply returns the tenants' role, which it creates if that is needed and allowed.
func (g tenantGrants) apply(ctx context.Context, db *sql.DB) (role string, err error) {
	if role, err = tenantrole.Find(ctx, db, ""); err != nil {
		return "", err
	}
	if role != "" {
		if changes, err := g.changes(ctx, db, role); err != nil || changes.own == "" {
			return role, err
		}
	}
	err = sqlconn.WithTx(ctx, db, func(tx *sql.Tx) (err error) {
		if err := lockGrants(ctx, tx); err != nil {
			return err
		}
		if role, _, err = tenantrole.FindOrCreate(ctx, tx, ""); err != nil {
			return err
		}
		return g.grant(ctx, tx, role)
	})
	return role, err
}

func (g tenantGrants) grant(ctx context.Context, tx database.DBTxConn, role string) error {
	if err := lockGrants(ctx, tx); err != nil {
		return err
	}
	changes, err := g.changes(ctx, tx, role)
	if err != nil || changes.own == "" {
		return err
	}
	if _, err := tx.ExecContext(ctx, changes.own); err != nil {
		return fmt.Errorf("give the tenants' role its rights: %w", err)
	}
	return nil
}

func (g tenantGrants) changes(ctx context.Context, db sqlrows.Querier, role string) (c grantChanges, err error) {
	err = db.QueryRowContext(ctx, selectGrantChanges, g.protection.arguments(role)...).Scan(&c.own, &c.ofOthers)
	return c, err
}

// grantingVersionTable gives the tenants' role its rights within a migration's transaction. So running replicas can use a table or view that
// the migration has replaced.
type grantingVersionTable struct {
	lockCheckingVersionTable
	grants tenantGrants
}

func (v grantingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.lockCheckingVersionTable.Insert(ctx, db, r); err != nil || v.grants.protection.migrations.Tenant == "" {
		return err
	}
	role, err := tenantrole.Find(ctx, db, "")
	if err != nil || role == "" { // no replica runs under that role yet
		return err
	}
	return v.grants.grant(ctx, db, role)
}
