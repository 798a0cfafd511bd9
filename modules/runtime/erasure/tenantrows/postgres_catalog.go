package tenantrows

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
)

// selectTables yields the tables of all schemas, each with the root of its partitions. Of the partitions, it has only those in $1.
const selectTables = `SELECT c.oid::bigint, coalesce(pg_partition_root(c.oid)::oid, c.oid)::bigint,
	nspname::text, relname::text, relkind = 'p'
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relkind IN ('r', 'p', 'f') AND nspname !~ '^(pg_|information_schema$)'
		AND (NOT relispartition OR c.oid::bigint = ANY ($1::bigint[]))`

// selectColumns yields the columns of the tables $1, with their places in the primary key. The size -1 makes a cast keep all of a value.
const selectColumns = `WITH RECURSIVE typed AS (
		SELECT attrelid, attnum, attname, atttypid AS type FROM pg_attribute
			WHERE attrelid = ANY ($1::bigint[]::oid[]) AND attnum > 0 AND NOT attisdropped
		UNION ALL SELECT attrelid, attnum, attname, typbasetype FROM typed JOIN pg_type t ON t.oid = type WHERE typtype = 'd')
	SELECT attrelid::bigint, attname::text, format_type(type, -1), typcategory = 'S',
		coalesce((SELECT array_position(conkey, attnum) FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p'), 0)
	FROM typed JOIN pg_type t ON t.oid = type WHERE typtype <> 'd' ORDER BY attrelid, attnum`

// selectReferences yields the keys that refer to the tables $1, with their columns separated by line breaks. A key of one partition counts
// as that of its table.
const selectReferences = `SELECT child::bigint, parent::bigint,
		string_agg(own.attname::text, E'\n' ORDER BY place), string_agg(other.attname::text, E'\n' ORDER BY place)
	FROM pg_constraint k, coalesce(pg_partition_root(conrelid)::oid, conrelid) AS child,
		coalesce(pg_partition_root(confrelid)::oid, confrelid) AS parent,
		unnest(conkey, confkey) WITH ORDINALITY AS pair (own_number, other_number, place), pg_attribute own, pg_attribute other
	WHERE contype = 'f' AND conparentid = 0 AND parent::bigint = ANY ($1::bigint[])
		AND (own.attrelid, own.attnum, other.attrelid, other.attnum) = (conrelid, own_number, confrelid, other_number)
	GROUP BY k.oid, conname, child, parent ORDER BY conname`

// positionKey identifies a row of a table without a primary key.
var positionKey = []column{{name: "ctid", typ: "tid"}, {name: "tableoid", typ: "oid"}}

func (e postgresEngine) readTables(ctx context.Context, declared []tenanttables.Table) ([]*table, error) {
	tables, err := e.readRoots(ctx, declared)
	if err != nil {
		return nil, err
	}
	all := slices.Collect(maps.Values(tables))
	withOwner := idsOf(slices.DeleteFunc(slices.Clone(all), func(t *table) bool { return len(t.OwnerColumns) == 0 }))
	if err := e.readColumns(ctx, tables, withOwner); err != nil {
		return nil, err
	}
	var childID, parentID int64
	var columns, parentColumns string
	err = sqlrows.ForEach(ctx, e.sql, selectReferences, []any{withOwner}, []any{&childID, &parentID, &columns, &parentColumns}, func() {
		if child, parent := tables[childID], tables[parentID]; child != nil {
			parent.references = append(parent.references, foreignKey{child, strings.Split(columns, "\n"), strings.Split(parentColumns, "\n")})
		}
	})
	return all, err
}

// readRoots returns the tables by their IDs. A partition's own policies count as those of its root, through which its rows are deleted.
func (e postgresEngine) readRoots(ctx context.Context, declared []tenanttables.Table) (map[int64]*table, error) {
	declarations := make(map[int64]tenanttables.Table)
	for _, d := range declared {
		declarations[d.ID] = d
	}
	tables := make(map[int64]*table)
	partitions := make(map[int64][]tenanttables.Table)
	var id, rootID int64
	var schema, name string
	var isPartitioned bool
	into := []any{&id, &rootID, &schema, &name, &isPartitioned}
	err := sqlrows.ForEach(ctx, e.sql, selectTables, []any{slices.Collect(maps.Keys(declarations))}, into, func() {
		d, isDeclared := declarations[id]
		if id != rootID {
			partitions[rootID] = append(partitions[rootID], d)
			return
		}
		t := &table{Table: d, schema: schema, source: sqlconn.QuoteName(schema) + "." + sqlconn.QuoteName(name), isOutside: !isDeclared}
		t.Name = name
		if !isPartitioned {
			t.source = "ONLY " + t.source
		}
		tables[id] = t
	})
	for id, t := range tables {
		if !t.isOutside {
			t.addPartitions(partitions[id])
		}
	}
	return tables, err
}

func (t *table) addPartitions(partitions []tenanttables.Table) {
	isShared := t.IsShared && len(t.OwnerColumns) == 0
	for _, p := range partitions {
		t.OwnerColumns = slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.OwnerColumns, p.OwnerColumns))))
		t.OwnerGap = cmp.Or(t.OwnerGap, p.OwnerGap)
	}
	if isShared && len(t.OwnerColumns) > 0 {
		t.OwnerGap = fmt.Sprintf("the table %s is shared, but tenants own a partition: give both the same policy", t.Name)
	}
	if t.OwnerGap != "" {
		t.OwnerColumns, t.IsShared = nil, false
	}
}

func (e postgresEngine) readColumns(ctx context.Context, tables map[int64]*table, ids []int64) error {
	keys := make(map[int64]map[int]column)
	for _, id := range ids {
		keys[id] = make(map[int]column)
	}
	var id int64
	var c column
	var place int
	err := sqlrows.ForEach(ctx, e.sql, selectColumns, []any{ids}, []any{&id, &c.name, &c.typ, &c.isString, &place}, func() {
		tables[id].columns = append(tables[id].columns, c)
		keys[id][place] = c
	})
	for id, byPlace := range keys {
		if tables[id].key = keyOf(byPlace); tables[id].key == nil {
			tables[id].key = positionKey
		}
	}
	return err
}

// selectRoutines yields the triggers of the schemas $1 with their events, and the functions that belong to no extension.
const selectRoutines = `SELECT tgname::text, coalesce(pg_partition_root(tgrelid), tgrelid::regclass)::text,
		concat_ws(' ', CASE WHEN tgtype & 4 > 0 THEN 'insert' END, CASE WHEN tgtype & 8 > 0 THEN 'delete' END,
			CASE WHEN tgtype & 16 > 0 THEN 'update' END),
		prosrc
	FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid JOIN pg_class c ON c.oid = tgrelid JOIN pg_namespace n ON n.oid = relnamespace
	WHERE nspname = ANY ($1::text[]) AND NOT tgisinternal AND tgenabled IN ('O', 'A') AND tgparentid = 0
	UNION ALL SELECT proname::text, '', '', coalesce(pg_get_functiondef(p.oid), '') FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
	WHERE prokind IN ('f', 'p') AND provolatile = 'v' AND nspname !~ '^(pg_|information_schema$)'
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'e')`

func (e postgresEngine) readRoutines(ctx context.Context) (routines []routine, err error) {
	var name, qualifiedTable, events, body string
	err = sqlrows.ForEach(ctx, e.sql, selectRoutines, []any{e.schemas}, []any{&name, &qualifiedTable, &events, &body}, func() {
		_, table, _ := sqlscan.WordsOf(qualifiedTable).CutName()
		routines = append(routines, routine{name: name, table: sqlscan.Fold(table),
			events: strings.Fields(events), body: sqlscan.NestedWordsOf(body)})
	})
	return routines, err
}

// withViews begins a query with the tenants' tables $1, their partitions, and the materialized views that may have their rows. Such a view
// of the schemas $2 may also get them through a function. depth orders a view after those that it reads.
const withViews = `WITH RECURSIVE owned AS (SELECT * FROM pg_class WHERE oid = ANY ($1::bigint[]::oid[])),
	parts AS (SELECT oid FROM owned UNION SELECT relid::oid FROM owned, pg_partition_tree(owned.oid)),
	reads AS (SELECT DISTINCT ev_class AS viewer, refclassid, refobjid AS source FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
		WHERE classid = 'pg_rewrite'::regclass AND ev_type = '1' AND ev_class <> refobjid),
	viewed AS (SELECT viewer, 1 AS depth FROM reads JOIN pg_class v ON v.oid = viewer JOIN pg_namespace n ON n.oid = relnamespace
			WHERE refclassid = 'pg_class'::regclass AND source IN (SELECT oid FROM parts)
				OR refclassid = 'pg_proc'::regclass AND nspname = ANY ($2::text[])
		UNION SELECT reads.viewer, depth + 1 FROM viewed JOIN reads ON source = viewed.viewer AND refclassid = 'pg_class'::regclass
			WHERE depth < 100),
	materialized AS (SELECT v.oid, relname, relowner, max(depth) AS depth FROM viewed JOIN pg_class v ON v.oid = viewer
		WHERE relkind = 'm' AND relispopulated GROUP BY v.oid, relname, relowner)`

const selectMaterializedViews = withViews + ` SELECT oid::regclass::text FROM materialized ORDER BY depth, relname`

const selectGaps = withViews + `
	SELECT format('policies hide rows of the table %I from the role %I: let that role own the table, '
			|| 'and add ALTER TABLE %1$I NO FORCE ROW LEVEL SECURITY',
			relname, current_user)
		FROM owned WHERE row_security_active(oid)
	UNION ALL SELECT format('the node lacks a right on the table %I: have its owner run GRANT SELECT, DELETE ON %s TO %I',
		relname, oid::regclass, current_user)
		FROM owned WHERE NOT (has_table_privilege(oid, 'SELECT') AND has_table_privilege(oid, 'DELETE'))
	UNION ALL SELECT format('the rule %I changes what a DELETE does to the table %I: drop it, or replace it with a trigger', rulename, relname)
		FROM owned JOIN pg_rewrite ON ev_class = owned.oid WHERE ev_type = '4' AND ev_enabled IN ('O', 'A')
	UNION ALL SELECT format('the partition %I keeps tenants'' rows outside the database: detach it', relname)
		FROM parts JOIN pg_class USING (oid) WHERE relkind = 'f'
	UNION ALL SELECT format('the table %s inherits the tenant column of %I, but no policy declares that: give it the same policy',
		inhrelid::regclass, relname)
		FROM owned JOIN pg_inherits ON inhparent = owned.oid WHERE inhrelid NOT IN (SELECT oid FROM parts)
	UNION ALL SELECT format('the node cannot refresh the materialized view %s, which may have tenants'' rows: '
			|| 'run ALTER MATERIALIZED VIEW %1$s OWNER TO %I',
			oid::regclass, current_user)
		FROM materialized WHERE NOT pg_has_role(relowner, 'USAGE')
	ORDER BY 1`

func (e postgresEngine) gaps(ctx context.Context, owned []*table) ([]string, error) {
	return readTexts(ctx, e.sql, selectGaps, idsOf(owned), e.schemas)
}

func idsOf(tables []*table) []int64 {
	ids := []int64{}
	for _, t := range tables {
		ids = append(ids, t.ID)
	}
	return ids
}
