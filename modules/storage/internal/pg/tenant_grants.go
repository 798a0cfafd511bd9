package pg

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/tenantrole"
)

// tenantGrants gives the tenants' role its rights in the schemas of a module. The role may read and change rows, except through a relation
// that bypasses the policies and cannot have its own: a partition, a materialized view or a foreign table. TRUNCATE would bypass them too.
type tenantGrants struct {
	protection tenantProtection
}

// selectGrantChanges returns the statements that are still needed, as one script. It has the parameters of protectedTables.
const selectGrantChanges = protectedTables + `,
	relations AS (SELECT c.oid, relkind, CASE
			WHEN relispartition THEN NOT relrowsecurity AND pg_partition_root(c.oid) IN (SELECT oid FROM protected)
			WHEN relkind IN ('m', 'f') THEN c.oid IN (SELECT oid FROM with_column UNION SELECT viewer FROM viewed) ELSE false END AS is_withheld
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
			WHERE is_withheld AND has_table_privilege($3::name, oid, 'SELECT, INSERT, UPDATE, DELETE')
		UNION ALL SELECT format('ALTER DEFAULT PRIVILEGES IN SCHEMA %s GRANT %s TO %I;', s.oid::regnamespace, rights, $3::text), false
			FROM schemas s, (VALUES ('r', 'SELECT, INSERT, UPDATE, DELETE ON TABLES'), ('S', 'USAGE, SELECT, UPDATE ON SEQUENCES')) AS d (kind, rights)
			WHERE has_schema_privilege(s.oid, 'CREATE') AND NOT EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) AS acl
				WHERE defaclnamespace = s.oid AND defaclobjtype::text = kind AND acl.grantee = (SELECT oid FROM tenant_role)))
	SELECT coalesce(string_agg(statement, ' '), ''), coalesce(string_agg(statement, ' ') FILTER (WHERE is_needed), '') FROM changes`

// grantsLockKey is the advisory lock of nodes that change rights. Without it, the second of two would fail.
const grantsLockKey = 0x686f6c6f6e_74_67

// apply returns the tenants' role, which it creates if that is needed and allowed. The default privileges cover the tables of a later
// release, from the moment of their migration.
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
		if _, err := tx.ExecContext(ctx, `SELECT pg_advisory_xact_lock($1)`, int64(grantsLockKey)); err != nil {
			return err
		}
		if role, _, err = tenantrole.FindOrCreate(ctx, tx, ""); err != nil {
			return err
		}
		return g.grant(ctx, tx, role)
	})
	return role, err
}

func (g tenantGrants) grant(ctx context.Context, tx *sql.Tx, role string) error {
	all, _, err := g.changes(ctx, tx, role)
	if err != nil || all == "" {
		return err
	}
	if _, err := tx.ExecContext(ctx, all); err != nil {
		return fmt.Errorf("give the tenants' role its rights: %w", err)
	}
	_, needed, err := g.changes(ctx, tx, role) // a GRANT on the table of another role only warns
	if err == nil && needed != "" {
		err = errors.New("the tenants' role lacks rights that this role cannot grant: have the owner run " + needed)
	}
	return err
}

func (g tenantGrants) changes(ctx context.Context, db sqlconn.DBTX, role string) (all, needed string, err error) {
	err = db.QueryRowContext(ctx, selectGrantChanges, g.protection.arguments(role)...).Scan(&all, &needed)
	return all, needed, err
}
