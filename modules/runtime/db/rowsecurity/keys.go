package rowsecurity

import (
	"context"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/tenanttables"
)

// selectUniqueKeys yields the columns of each key. A primary key that is the rowid has no index.
const selectUniqueKeys = `SELECT lower(t.name), coalesce(group_concat(lower(c.name), char(10)), '')
		FROM sqlite_schema t, pragma_index_list(t.name) i, pragma_index_info(i.name) c WHERE t.type = 'table' AND i."unique" GROUP BY t.name, i.name
	UNION ALL SELECT lower(t.name), group_concat(lower(c.name), char(10))
		FROM pragma_table_list t, pragma_table_info(t.name) c WHERE t.schema = 'main' AND t.type = 'table' AND c.pk GROUP BY t.name`

func (s *Schema) readUniqueKeys(ctx context.Context, db sqlrows.Querier) error {
	var name, columns string
	return sqlrows.ForEach(ctx, db, selectUniqueKeys, nil, []any{&name, &columns}, func() {
		t := s.protected[name]
		if t.tenantColumn() != "" && !slices.Contains(strings.Split(columns, "\n"), t.tenantColumn()) {
			t.hasCommonKey = true
		}
	})
}

// selectForeignKeys yields the columns of each key, those that they refer to, and whether an action resets them. A key that names no
// columns refers to the primary key.
const selectForeignKeys = `SELECT lower(t.name), lower(k."table"), group_concat(lower(k."from"), char(10) ORDER BY k.seq),
		group_concat(lower(coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1), '')), char(10) ORDER BY k.seq),
		'SET NULL' IN (k.on_delete, k.on_update)
	FROM sqlite_schema t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table' GROUP BY t.name, k.id`

func (s *Schema) readForeignKeys(ctx context.Context, db sqlrows.Querier) error {
	var keys []tenanttables.ForeignKey
	var child, parent, columns, parentColumns string
	var setsNull bool
	err := sqlrows.ForEach(ctx, db, selectForeignKeys, nil, []any{&child, &parent, &columns, &parentColumns, &setsNull}, func() {
		keys = append(keys, tenanttables.ForeignKey{
			Table: child, Columns: strings.Split(columns, "\n"), TenantColumn: s.protected[child].tenantColumn(), SetsNull: setsNull,
			Parent: parent, ParentColumns: strings.Split(parentColumns, "\n"), ParentTenantColumn: s.protected[parent].tenantColumn(),
		})
	})
	s.gaps = append(s.gaps, tenanttables.KeyGaps(keys)...)
	return err
}
