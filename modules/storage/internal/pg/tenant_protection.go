package pg

import (
	"context"
	"fmt"
	"strings"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/internal/tenantrole"
	"holon/transport/tenancy"
)

// tenantProtection asks the catalog whether row-level security keeps the tenants of a module apart.
type tenantProtection struct {
	name tenancy.Name
	// schemas are the module's own, and the one that it has adopted.
	schemas []string
}

// protectedTables begins a query with the schemas $1, the names $2 of the tenant's column, and the tenants' role $3. A table is protected if
// it has that column or a policy. viewed lists the views that read such a table, also through other views.
const protectedTables = `WITH RECURSIVE schemas AS (SELECT oid FROM pg_namespace WHERE nspname = ANY ($1::text[])),
	tenant_role AS (SELECT * FROM pg_roles WHERE rolname = $3::text),
	with_column AS (SELECT attrelid AS oid, min(attname::text) AS name, min(format_type(atttypid, NULL)) AS type FROM pg_attribute
		WHERE attrelid IN (SELECT oid FROM pg_class WHERE relnamespace IN (SELECT oid FROM schemas))
			AND attname = ANY ($2::text[]) AND NOT attisdropped GROUP BY attrelid),
	protected AS (SELECT * FROM pg_class c WHERE relnamespace IN (SELECT oid FROM schemas) AND relkind IN ('r', 'p') AND NOT relispartition
		AND (oid IN (SELECT oid FROM with_column) OR EXISTS (SELECT FROM pg_policy WHERE polrelid = c.oid))),
	reads AS NOT MATERIALIZED (SELECT ev_class AS viewer, refobjid AS source FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
		WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass AND ev_type = '1' AND ev_class <> refobjid),
	viewed AS (SELECT viewer, source FROM reads WHERE source IN (SELECT oid FROM protected)
		UNION SELECT reads.* FROM viewed JOIN reads ON reads.source = viewed.viewer)`

// selectGaps describes each relation through which a tenant would see the rows of others, or none of its own. $4 is the policies' setting.
// Policies do not apply to a superuser or a role with BYPASSRLS, nor without FORCE to the table's owner. A view reads as its own owner.
const selectGaps = protectedTables + `
	SELECT format('the table %I has no row-level security: add ALTER TABLE %1$I ENABLE ROW LEVEL SECURITY', relname) FROM protected WHERE NOT relrowsecurity
	UNION ALL SELECT format('the table %I has no policy for the tenants'' role: add CREATE POLICY own_rows ON %1$I USING (%I = current_setting(%L)::%s)',
			relname, coalesce(name, ($2::text[])[1]), $4::text, coalesce(type, 'text'))
		FROM protected p LEFT JOIN with_column USING (oid) WHERE NOT EXISTS (SELECT FROM pg_policy, unnest(polroles) AS grantee
			WHERE polrelid = p.oid AND polpermissive AND (grantee = 0 OR pg_has_role((SELECT oid FROM tenant_role), grantee, 'USAGE')))
	UNION ALL SELECT format('the policies of the table %I do not apply to the role %I: it must not own the table, nor have BYPASSRLS', relname, rolname)
		FROM protected, tenant_role r WHERE rolsuper OR rolbypassrls OR pg_has_role(r.oid, relowner, 'USAGE') AND NOT relforcerowsecurity
	UNION ALL SELECT DISTINCT format('the view %I bypasses the policies of its tables: add ALTER VIEW %1$I SET (security_invoker = true)', v.relname)
		FROM viewed JOIN protected t ON t.oid = source JOIN pg_class v ON v.oid = viewer JOIN pg_roles owner ON owner.oid = v.relowner
		WHERE v.relkind = 'v' AND v.relnamespace IN (SELECT oid FROM schemas)
			AND (rolsuper OR rolbypassrls OR pg_has_role(owner.oid, t.relowner, 'USAGE') AND NOT t.relforcerowsecurity)
			AND NOT EXISTS (SELECT FROM pg_options_to_table(v.reloptions) WHERE option_name = 'security_invoker' AND option_value::bool)
	ORDER BY 1`

func (p tenantProtection) arguments(role string) []any {
	return []any{p.schemas, p.name.Columns(), role}
}

// gaps describes where the policies would not apply, with the remedies. It is empty for a module without tenants.
func (p tenantProtection) gaps(ctx context.Context, db sqlrows.Querier) (string, error) {
	if p.name == "" {
		return "", nil
	}
	role, err := tenantrole.Find(ctx, db, "")
	if err != nil {
		return "", err
	}
	var gap string
	var all []string
	arguments := append(p.arguments(role), pgdriver.SettingPrefix+string(p.name))
	if err := sqlrows.ForEach(ctx, db, selectGaps, arguments, []any{&gap}, func() { all = append(all, gap) }); err != nil {
		return "", fmt.Errorf("check the row-level security of the tenants' tables: %w", err)
	}
	return strings.Join(all, "; "), nil
}

// hiddenTables lists the tables whose policies hide rows from the node's role, and so from its dumps. It also serves a module without tenants.
func (p tenantProtection) hiddenTables(ctx context.Context, db sqlrows.Querier) (names string, err error) {
	const query = `SELECT coalesce(string_agg(relname, ', ' ORDER BY relname), '') FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE CASE WHEN relrowsecurity THEN nspname = ANY ($1::text[]) AND row_security_active(c.oid) END`
	err = db.QueryRowContext(ctx, query, p.schemas).Scan(&names)
	return names, err
}
