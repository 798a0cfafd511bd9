package pg

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltree"
	"holon/modules/runtime/db/tenanttables"
	"holon/transport/runtime/tenancy"
)

// declaredTable is what the policies of a table say about its rows.
type declaredTable struct {
	name, tenantColumn string
	// writes has the policies for writes, and reads those for SELECT. bounds has the restrictive ones for all commands, which each row of a
	// tenant must pass.
	writes, reads, bounds policyColumns
	// isShared is true if the module declares the table as shared, or if it is holon's.
	hasPolicy, isShared bool
	// isOpen is true if a permissive policy is USING (true) for everybody, and isOpenForWrites if that is not only for SELECT.
	// isRestricted is true if a restrictive policy names the tenant's column.
	isOpen, isOpenForWrites, isRestricted bool
}

// policyColumns are the columns that some policies compare with the tenant.
type policyColumns struct {
	names []string
	// mayLackOne is true if a policy may have another such column, as in owner = my_tenant().
	hasPolicy, mayLackOne bool
}

func (c *policyColumns) add(p policy, tenant tenancy.Name) {
	for _, expression := range []string{p.expression, p.check} {
		condition, _ := sqltree.Parse(expression)
		names := tenanttables.ColumnsIn(condition, tenant)
		if names == nil && (!p.isPermissive || expression == "" || expression == "false") { // it admits no row
			continue
		}
		c.names = append(c.names, names...)
		c.hasPolicy = true
		c.mayLackOne = c.mayLackOne || tenanttables.MayHideColumn(condition, tenant)
	}
}

type tablesByID map[int64]*declaredTable

// policy is a row of pg_policy. Its expression is empty if it has no USING, and check if it has no WITH CHECK.
type policy struct {
	expression, check                                 string
	isPermissive, isForPublic, isForReading, isForAll bool
}

func (t *declaredTable) add(p policy, tenant tenancy.Name) {
	condition, _ := sqltree.Parse(p.expression)
	column := cmp.Or(tenanttables.ColumnsIn(condition, tenant)...)
	opens := p.isPermissive && p.isForPublic && p.expression == "true"
	t.tenantColumn = cmp.Or(t.tenantColumn, column)
	t.isOpen = t.isOpen || opens
	t.isOpenForWrites = t.isOpenForWrites || opens && !p.isForReading
	t.isRestricted = t.isRestricted || !p.isPermissive && column != ""
	if p.isForReading {
		t.reads.add(p, tenant)
	} else {
		t.writes.add(p, tenant)
	}
	if p.isForAll && !p.isPermissive {
		t.bounds.add(p, tenant)
	}
}

// ownerColumns leaves out a column that only lets a tenant see the rows which another one writes.
func (t *declaredTable) ownerColumns() policyColumns {
	switch {
	case t.bounds.hasPolicy && !t.bounds.mayLackOne:
		return t.bounds
	case t.writes.hasPolicy:
		return t.writes
	}
	return t.reads
}

// declaration says whose rows t has, or why that is unclear.
func (t *declaredTable) declaration(id int64, tenant tenancy.Name) tenanttables.Table {
	d := tenanttables.Table{ID: id, Name: t.name}
	owner := t.ownerColumns()
	switch {
	case t.isShared && t.writes.names != nil:
		d.OwnerGap = tenanttables.SharedAndOwnedGap(t.name)
	case t.isShared:
		d.IsShared = true
	case owner.mayLackOne, owner.names == nil && t.reads.names != nil:
		d.OwnerGap = tenanttables.UnclearPolicyGap(tenant, t.name)
	default:
		d.OwnerColumns = slices.Compact(slices.Sorted(slices.Values(owner.names)))
		d.IsShared = t.isOpen
	}
	return d
}

// selectPolicies yields each table of the schemas $1 with each of its policies. A partition follows its table, and the table of an extension
// is not the team's.
const selectPolicies = `SELECT c.oid::bigint, nspname::text, relname::text, polname IS NOT NULL, coalesce(pg_get_expr(polqual, c.oid), ''),
		coalesce(pg_get_expr(polwithcheck, c.oid), ''), polpermissive IS TRUE, (0 = ANY (polroles)) IS TRUE, (polcmd = 'r') IS TRUE,
		(polcmd = '*') IS TRUE
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_policy ON polrelid = c.oid
	WHERE nspname = ANY ($1::text[]) AND relkind IN ('r', 'p') AND (relrowsecurity OR NOT relispartition)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
	ORDER BY relname, polname`

// readTables returns the tables in the order of their names, and by their OIDs.
func (p tenantProtection) readTables(ctx context.Context, db sqlrows.Querier) (all []*declaredTable, byID tablesByID, err error) {
	byID = make(tablesByID)
	var id int64
	var schema, name string
	var hasPolicy bool
	var row policy
	into := []any{
		&id, &schema, &name, &hasPolicy, &row.expression, &row.check, &row.isPermissive, &row.isForPublic, &row.isForReading, &row.isForAll,
	}
	err = sqlrows.ForEach(ctx, db, selectPolicies, []any{p.schemas}, into, func() {
		if byID[id] == nil {
			byID[id] = &declaredTable{name: name, hasPolicy: hasPolicy, isShared: p.isShared(schema, name)}
			all = append(all, byID[id])
		}
		byID[id].add(row, p.migrations.Tenant)
	})
	return all, byID, err
}

const selectForeignTables = `SELECT c.oid::bigint, nspname::text, relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE nspname = ANY ($1::text[]) AND relkind = 'f' AND NOT relispartition`

// TenantTables reads the catalog each time, because another replica may have migrated the schema.
func (e *Engine) TenantTables(ctx context.Context) (tenanttables.Declarations, error) {
	p := e.schema.protection()
	d := tenanttables.Declarations{Schemas: p.schemas, Role: e.pools.tenancy.TenantsRole()}
	_, byID, err := p.readTables(ctx, e.pools.internal)
	if err != nil {
		return d, err
	}
	for id, t := range byID {
		d.Tables = append(d.Tables, t.declaration(id, p.migrations.Tenant))
	}
	var id int64
	var schema, name string
	err = sqlrows.ForEach(ctx, e.pools.internal, selectForeignTables, []any{p.schemas}, []any{&id, &schema, &name}, func() {
		d.Tables = append(d.Tables, tenanttables.Table{ID: id, Name: name, IsShared: p.isShared(schema, name)})
	})
	return d, err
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
	isOlder, err := p.isOlderThanData(ctx, db)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		switch {
		case t.tenantColumn != "" && t.isOpenForWrites && !t.isRestricted:
			gaps = append(gaps, tenanttables.OverlapGap(t.name))
		case t.tenantColumn != "", t.isOpen, t.isShared, isOlder:
		case t.hasPolicy:
			gaps = append(gaps, fmt.Sprintf("no policy of the table %[1]s names its tenant's column: add CREATE POLICY own_tenant ON %[1]s AS RESTRICTIVE "+
				"USING (COLUMN = current_setting('%[2]s')) to a migration", t.name, tenanttables.SettingOf(p.migrations.Tenant)))
		default:
			gaps = append(gaps, tenanttables.UndeclaredGap(p.migrations.Tenant, t.name))
		}
	}
	keys, err := p.readForeignKeys(ctx, db, byID)
	return append(gaps, tenanttables.KeyGaps(keys)...), err
}

// isOlderThanData is false for the trial of a new module, whose copy has no table of versions.
func (p tenantProtection) isOlderThanData(ctx context.Context, db sqlrows.Querier) (bool, error) {
	prefix := sqlconn.QuoteName(p.schemas[0]) + "."
	if exists, err := tableExists(ctx, db, prefix+goose.DefaultTablename); err != nil || !exists {
		return false, err
	}
	return p.migrations.IsOlderThanData(ctx, db, prefix)
}

// selectForeignKeys yields the two tables of each key in the schemas $1, and their columns, which are separated by line breaks. The last
// column is ForeignKey.SetsNull; before PostgreSQL 15, an action cannot name columns. A key that only one partition has counts as that of
// its table.
const selectForeignKeys = `SELECT coalesce(pg_partition_root(conrelid)::oid, conrelid)::bigint,
		coalesce(pg_partition_root(confrelid)::oid, confrelid)::bigint,
		string_agg(own.attname::text, E'\n' ORDER BY place), string_agg(other.attname::text, E'\n' ORDER BY place),
		bool_or(confupdtype = 'n' OR confdeltype = 'n' AND to_jsonb(k) ->> 'confdelsetcols' IS NULL)
	FROM pg_constraint k JOIN pg_namespace n ON n.oid = connamespace, unnest(conkey, confkey) WITH ORDINALITY AS pair (own_number, other_number, place),
		pg_attribute own, pg_attribute other
	WHERE nspname = ANY ($1::text[]) AND contype = 'f' AND conparentid = 0
		AND (own.attrelid, own.attnum, other.attrelid, other.attnum) = (conrelid, own_number, confrelid, other_number)
	GROUP BY k.oid, conname, conrelid, confrelid ORDER BY conname`

func (p tenantProtection) readForeignKeys(ctx context.Context, db sqlrows.Querier, tables tablesByID) ([]tenanttables.ForeignKey, error) {
	var keys []tenanttables.ForeignKey
	var childID, parentID int64
	var columns, parentColumns string
	var setsNull bool
	err := sqlrows.ForEach(ctx, db, selectForeignKeys, []any{p.schemas}, []any{&childID, &parentID, &columns, &parentColumns, &setsNull}, func() {
		if child, parent := tables[childID], tables[parentID]; child != nil && parent != nil {
			keys = append(keys, tenanttables.ForeignKey{
				Table: child.name, Columns: strings.Split(sqlscan.Fold(columns), "\n"), TenantColumn: child.tenantColumn, SetsNull: setsNull,
				Parent: parent.name, ParentColumns: strings.Split(sqlscan.Fold(parentColumns), "\n"), ParentTenantColumn: parent.tenantColumn,
			})
		}
	})
	return keys, err
}
