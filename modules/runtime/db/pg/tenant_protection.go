package pg

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"holon/modules/runtime/db/pg/tenantrole"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// tenantProtection asks the catalog whether row-level security keeps the tenants of a module apart.
type tenantProtection struct {
	migrations *migrate.Set
	// schemas are the module's own, and the one that it has adopted.
	schemas []string
}

// protectedTables begins a query with the schemas $1, the module's shared tables $2, and the tenants' role $3.
//
// A table is protected if it has a policy. viewed lists the views that read such a table, also through other views. withheld lists the
// relations that may have tenants' rows but cannot have policies, and the views that read those.
const protectedTables = `WITH RECURSIVE schemas AS (SELECT oid FROM pg_namespace WHERE nspname = ANY ($1::text[])),
	tenant_role AS (SELECT * FROM pg_roles WHERE rolname = $3::text),
	protected AS (SELECT * FROM pg_class c WHERE relnamespace IN (SELECT oid FROM schemas) AND relkind IN ('r', 'p')
		AND (relrowsecurity OR NOT relispartition) AND EXISTS (SELECT FROM pg_policy WHERE polrelid = c.oid)),
	rules AS NOT MATERIALIZED (SELECT r.oid, rulename, ev_type, ev_class, refobjid AS source FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
		WHERE classid = 'pg_rewrite'::regclass AND refclassid = 'pg_class'::regclass),
	reads AS NOT MATERIALIZED (SELECT ev_class AS viewer, source FROM rules WHERE ev_type = '1' AND ev_class <> source),
	viewed AS (SELECT viewer, source FROM reads WHERE source IN (SELECT oid FROM protected)
		UNION SELECT reads.* FROM viewed JOIN reads ON reads.source = viewed.viewer),
	withheld AS (SELECT oid FROM pg_class c WHERE relnamespace IN (SELECT oid FROM schemas) AND CASE
			WHEN relispartition THEN NOT relrowsecurity AND pg_partition_root(c.oid) IN (SELECT oid FROM protected)
			WHEN relkind = 'f' THEN NOT relname = ANY (coalesce($2::text[], '{}'))
			WHEN relkind = 'm' THEN oid IN (SELECT viewer FROM viewed) END
		UNION SELECT viewer FROM withheld JOIN reads ON source = withheld.oid)`

// selectGaps describes each relation through which a tenant would see the rows of others, or none of its own.
// Policies do not apply to a superuser or a role with BYPASSRLS, nor without FORCE to the table's owner. A view or rule acts as its owner.
const selectGaps = protectedTables + `
	SELECT format('the table %I has no row-level security: add ALTER TABLE %1$I ENABLE ROW LEVEL SECURITY', relname) FROM protected WHERE NOT relrowsecurity
	UNION ALL SELECT format('the table %I has no permissive policy for the tenants'' role: add one that is for PUBLIC', relname)
		FROM protected p WHERE NOT EXISTS (SELECT FROM pg_policy, unnest(polroles) AS grantee
			WHERE polrelid = p.oid AND polpermissive AND (grantee = 0 OR pg_has_role((SELECT oid FROM tenant_role), grantee, 'USAGE')))
	UNION ALL SELECT format('the policies of the table %I do not apply to the role %I: it must not own the table, nor have BYPASSRLS', relname, rolname)
		FROM protected, tenant_role r WHERE rolsuper OR rolbypassrls OR pg_has_role(r.oid, relowner, 'USAGE') AND NOT relforcerowsecurity
	UNION ALL SELECT DISTINCT format('the view %I bypasses the policies of its tables: add ALTER VIEW %1$I SET (security_invoker = true)', v.relname)
		FROM viewed JOIN protected t ON t.oid = source JOIN pg_class v ON v.oid = viewer JOIN pg_roles owner ON owner.oid = v.relowner
		WHERE v.relkind = 'v' AND v.relnamespace IN (SELECT oid FROM schemas)
			AND (rolsuper OR rolbypassrls OR pg_has_role(owner.oid, t.relowner, 'USAGE') AND NOT t.relforcerowsecurity)
			AND NOT EXISTS (SELECT FROM pg_options_to_table(v.reloptions) WHERE option_name = 'security_invoker' AND option_value::bool)
	UNION ALL SELECT DISTINCT format('the rule %I on %I bypasses the policies of its tables: replace it with a trigger', rulename, c.relname)
		FROM rules r JOIN pg_class c ON c.oid = ev_class JOIN pg_roles owner ON owner.oid = c.relowner LEFT JOIN protected t ON t.oid = source
		WHERE ev_type <> '1' AND c.relnamespace IN (SELECT oid FROM schemas) AND pg_get_ruledef(r.oid) NOT LIKE '%DO INSTEAD NOTHING;'
			AND (source IN (SELECT oid FROM withheld) AND source <> ev_class
				OR t.oid IS NOT NULL AND (rolsuper OR rolbypassrls OR pg_has_role(owner.oid, t.relowner, 'USAGE') AND NOT t.relforcerowsecurity))
	UNION ALL SELECT format('a tenant would not find the names in the schema %I: write that name into the search_path, in place of "$user"', current_user)
		WHERE current_setting('search_path') LIKE '%$user%' AND current_user = ANY (current_schemas(false)) AND NOT current_user = ANY ($1::text[])
	ORDER BY 1`

// selectGapsWithoutTenants is selectGaps for a module whose statements run under the node's role.
const selectGapsWithoutTenants = `SELECT format('the policies of the table %I do not apply to the role %I', relname, current_user)
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE CASE WHEN relrowsecurity THEN nspname = ANY ($1::text[]) AND NOT row_security_active(c.oid) END ORDER BY 1`

func (p tenantProtection) arguments(role string) []any {
	return []any{p.schemas, p.migrations.SharedTables, role}
}

// gaps describes where the policies would not apply.
func (p tenantProtection) gaps(ctx context.Context, db sqlrows.Querier) (string, error) {
	find := p.gapsWithTenants
	if p.migrations.Tenant == "" {
		find = p.gapsWithoutTenants
	}
	gaps, err := find(ctx, db)
	if err != nil {
		return "", fmt.Errorf("check the row-level security of the tenants' tables: %w", err)
	}
	return strings.Join(gaps, "; "), nil
}

func (p tenantProtection) gapsWithoutTenants(ctx context.Context, db sqlrows.Querier) (gaps []string, err error) {
	var gap string
	err = sqlrows.ForEach(ctx, db, selectGapsWithoutTenants, []any{p.schemas}, []any{&gap}, func() { gaps = append(gaps, gap) })
	return gaps, err
}

func (p tenantProtection) gapsWithTenants(ctx context.Context, db sqlrows.Querier) ([]string, error) {
	role, err := tenantrole.Find(ctx, db, "")
	if err != nil {
		return nil, err
	}
	gaps, err := p.tableGaps(ctx, db)
	if err != nil {
		return nil, err
	}
	var gap string
	if err := sqlrows.ForEach(ctx, db, selectGaps, p.arguments(role), []any{&gap}, func() { gaps = append(gaps, gap) }); err != nil {
		return nil, err
	}
	changes, err := tenantGrants{p}.changes(ctx, db, cmp.Or(role, "public")) // a role that does not exist yet has everybody's rights
	if changes.ofOthers != "" {
		gaps = append(gaps, "the tenants' role lacks rights that the node's role cannot grant: have their owner run "+changes.ofOthers)
	}
	return gaps, err
}

// hiddenTables lists the tables whose policies hide rows from the node's role, and so from its dumps. It also serves a module without tenants.
func (p tenantProtection) hiddenTables(ctx context.Context, db sqlrows.Querier) (names string, err error) {
	const query = `SELECT coalesce(string_agg(relname, ', ' ORDER BY relname), '') FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE CASE WHEN relrowsecurity THEN nspname = ANY ($1::text[]) AND row_security_active(c.oid) END`
	err = db.QueryRowContext(ctx, query, p.schemas).Scan(&names)
	return names, err
}
