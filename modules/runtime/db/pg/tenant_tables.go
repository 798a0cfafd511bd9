package pg

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqltree"
	"holon/modules/runtime/db/tenanttables"
)

// declaredTable is what the policies of a table say about its rows.
type declaredTable struct {
	name, tenantColumn string
	// isShared is true if the module says so, or if a policy shows all rows to every tenant.
	hasPolicy, isShared bool
}

// selectPolicies yields each table of the schemas $1 with the expression of each policy. A partition follows its table, and the table of an
// extension is not the team's.
const selectPolicies = `SELECT c.oid::bigint, nspname::text, relname::text,
		polname IS NOT NULL, coalesce(polpermissive, false), coalesce(pg_get_expr(polqual, c.oid), '')
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_policy ON polrelid = c.oid
	WHERE nspname = ANY ($1::text[]) AND relkind IN ('r', 'p') AND (relrowsecurity OR NOT relispartition)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
	ORDER BY relname, polname`

// readTables returns the tables in the order of their names, and by their OIDs.
func (p tenantProtection) readTables(ctx context.Context, db sqlrows.Querier) (all []*declaredTable, byID map[int64]*declaredTable, err error) {
	byID = make(map[int64]*declaredTable)
	var id int64
	var schema, name, expression string
	var hasPolicy, isPermissive bool
	into := []any{&id, &schema, &name, &hasPolicy, &isPermissive, &expression}
	err = sqlrows.ForEach(ctx, db, selectPolicies, []any{p.schemas}, into, func() {
		if byID[id] == nil {
			byID[id] = &declaredTable{name: name, hasPolicy: hasPolicy, isShared: p.isShared(schema, name)}
			all = append(all, byID[id])
		}
		t := byID[id]
		condition, _ := sqltree.Parse(expression)
		t.tenantColumn = cmp.Or(t.tenantColumn, tenanttables.ColumnIn(condition, p.migrations.Tenant))
		t.isShared = t.isShared || isPermissive && expression == "true"
	})
	return all, byID, err
}

// isShared takes no table of an adopted schema for holon's, whatever its name.
func (p tenantProtection) isShared(schema, table string) bool {
	if schema == p.schemas[0] {
		return p.migrations.IsSharedTable(table)
	}
	return p.migrations.DeclaresShared(table)
}

// tableGaps describes each table that neither has a tenant's column nor is shared, and each foreign key that could join two tenants.
func (p tenantProtection) tableGaps(ctx context.Context, db sqlrows.Querier) (gaps []string, err error) {
	tables, byID, err := p.readTables(ctx, db)
	if err != nil {
		return nil, err
	}
	var undeclared []string
	for _, t := range tables {
		switch {
		case t.tenantColumn != "", t.isShared:
		case t.hasPolicy:
			gaps = append(gaps, fmt.Sprintf("no policy of the table %[1]s names its tenant's column: add CREATE POLICY own_tenant ON %[1]s AS RESTRICTIVE "+
				"USING (COLUMN = current_setting('%[2]s')) to a migration", t.name, tenanttables.SettingOf(p.migrations.Tenant)))
		default:
			undeclared = append(undeclared, t.name)
		}
	}
	undeclaredGaps, err := p.migrations.UndeclaredGaps(ctx, db, sqlconn.QuoteName(p.schemas[0])+".", undeclared)
	if err != nil {
		return nil, err
	}
	keyGaps, err := p.foreignKeyGaps(ctx, db, byID)
	return slices.Concat(undeclaredGaps, gaps, keyGaps), err
}

// selectForeignKeys yields the two tables of each key in the schemas $1, and their columns, which are separated by line breaks. A key that only
// one partition has counts as that of its table.
const selectForeignKeys = `SELECT coalesce(pg_partition_root(conrelid)::oid, conrelid)::bigint, coalesce(pg_partition_root(confrelid)::oid, confrelid)::bigint,
		string_agg(lower(own.attname), E'\n' ORDER BY place), string_agg(lower(other.attname), E'\n' ORDER BY place)
	FROM pg_constraint k JOIN pg_namespace n ON n.oid = connamespace, unnest(conkey, confkey) WITH ORDINALITY AS pair (own_number, other_number, place),
		pg_attribute own, pg_attribute other
	WHERE nspname = ANY ($1::text[]) AND contype = 'f' AND conparentid = 0
		AND (own.attrelid, own.attnum, other.attrelid, other.attnum) = (conrelid, own_number, confrelid, other_number)
	GROUP BY k.oid, conname, conrelid, confrelid ORDER BY conname`

func (p tenantProtection) foreignKeyGaps(ctx context.Context, db sqlrows.Querier, tables map[int64]*declaredTable) (gaps []string, err error) {
	var childID, parentID int64
	var columns, parentColumns string
	err = sqlrows.ForEach(ctx, db, selectForeignKeys, []any{p.schemas}, []any{&childID, &parentID, &columns, &parentColumns}, func() {
		child, parent := tables[childID], tables[parentID]
		if child == nil || parent == nil {
			return
		}
		key := tenanttables.ForeignKey{
			Table: child.name, Columns: strings.Split(columns, "\n"), TenantColumn: child.tenantColumn,
			Parent: parent.name, ParentColumns: strings.Split(parentColumns, "\n"), ParentTenantColumn: parent.tenantColumn,
		}
		if gap := key.Gap(); gap != "" {
			gaps = append(gaps, gap)
		}
	})
	return gaps, err
}
