package pg

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/pg/tenantrole"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// tenantGrants gives the tenants' role its rights in the schemas of a module. The role may read and change rows, except through a relation
// that bypasses the policies and cannot have its own: a partition, a materialized view or a foreign table. TRUNCATE would bypass them too.
// Default privileges would also cover such a relation, if the module creates it while it runs.
type tenantGrants struct {
	protection tenantProtection
}

// selectGrantChanges returns the statements that are still needed, as one script. It has the parameters of protectedTables.
const selectGrantChanges = protectedTables + `,
	relations AS (SELECT oid, relkind, oid IN (SELECT oid FROM withheld) AS is_withheld
		FROM pg_class c WHERE relnamespace IN (SELECT oid FROM schemas) AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')),
	changes AS (
		SELECT format('GRANT USAGE ON SCHEMA %s TO %I;', oid::regnamespace, $3::text) AS statement, true AS is_needed FROM schemas
			WHERE NOT has_schema_privilege($3::name, oid, 'USAGE')
		UNION ALL SELECT format('GRANT %s ON %s TO %I;', rights, oid::regclass, $3::text), true
			FROM relations, LATERAL (SELECT CASE relkind WHEN 'S' THEN 'USAGE, SELECT, UPDATE' ELSE 'SELECT, INSERT, UPDATE, DELETE' END) AS r (rights)
			WHERE NOT is_withheld AND EXISTS (SELECT FROM unnest(string_to_array(rights, ', ')) AS needed WHERE CASE relkind
				WHEN 'S' THEN has_sequence_privilege(oid, needed) AND NOT has_sequence_privilege($3::name, oid, needed)
				ELSE has_table_privilege(oid, needed) AND NOT has_table_privilege($3::name, oid, needed) END)
		UNION ALL SELECT format('REVOKE ALL ON %s FROM %I;', oid::regclass, $3::text), false FROM relations
			WHERE is_withheld AND has_table_privilege($3::name, oid, 'SELECT, INSERT, UPDATE, DELETE'))
	SELECT coalesce(string_agg(statement, ' '), ''), coalesce(string_agg(statement, ' ') FILTER (WHERE is_needed), '') FROM changes`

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
		if all, _, err := g.changes(ctx, db, role); err != nil || all == "" {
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
		if err := g.grant(ctx, tx, role); err != nil {
			return err
		}
		return g.checkGranted(ctx, tx, role)
	})
	return role, err
}

func (g tenantGrants) grant(ctx context.Context, tx database.DBTxConn, role string) error {
	if err := lockGrants(ctx, tx); err != nil {
		return err
	}
	all, _, err := g.changes(ctx, tx, role)
	if err != nil || all == "" {
		return err
	}
	if _, err := tx.ExecContext(ctx, all); err != nil {
		return fmt.Errorf("give the tenants' role its rights: %w", err)
	}
	return nil
}

// checkGranted is needed because a GRANT on the table of another role only warns.
func (g tenantGrants) checkGranted(ctx context.Context, db sqlrows.Querier, role string) error {
	_, needed, err := g.changes(ctx, db, role)
	if err == nil && needed != "" {
		err = errors.New("the tenants' role lacks rights that this role cannot grant: have the owner run " + needed)
	}
	return err
}

func (g tenantGrants) changes(ctx context.Context, db sqlrows.Querier, role string) (all, needed string, err error) {
	err = db.QueryRowContext(ctx, selectGrantChanges, g.protection.arguments(role)...).Scan(&all, &needed)
	return all, needed, err
}

// grantingVersionTable gives the tenants' role its rights within a migration's transaction. So running replicas can use a table or view that
// the migration has replaced.
type grantingVersionTable struct {
	lockCheckingVersionTable
	grants tenantGrants
}

func (v grantingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.lockCheckingVersionTable.Insert(ctx, db, r); err != nil || v.grants.protection.name == "" {
		return err
	}
	role, err := tenantrole.Find(ctx, db, "")
	if err != nil || role == "" { // no replica runs under that role yet
		return err
	}
	return v.grants.grant(ctx, db, role)
}
