package rowsecurity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
)

// Schema has the tables, views and triggers of a file, with their names in lower case. It does not change after [ReadSchema].
type Schema struct {
	declared Declarations
	// protected has the tables that are not shared.
	protected map[string]*table
	// views has the SQL that has created each view.
	views    map[string]string
	triggers []trigger
	// triggersUseProtected is true if the body of any trigger names a protected table.
	triggersUseProtected bool
	gaps                 []string
}

// table is a table that a statement may use only with a tenant, or for all.
type table struct {
	name    string
	columns []string
	// policy is nil if the table has none that can be enforced. Only work for all tenants may then use it.
	policy   *tenanttables.Condition
	hasRowid bool
	// hasCommonKey is true if one of its unique keys lacks the tenant's column.
	hasCommonKey bool
}

// tenantColumn returns "" unless the table's policy gives each tenant its own rows.
func (t *table) tenantColumn() string {
	if t == nil || t.policy == nil {
		return ""
	}
	return t.policy.Column
}

// tenant returns SQL for the statement's tenant, in the type of the table's column.
func (t *table) tenant() string { return castLike(t.policy.Setting, tenantFunction+"()") }

// filter returns SQL that is true for the tenant's rows, and can use an index. name is the table's quoted name or alias.
func (t *table) filter(name string) string {
	return name + "." + sqlconn.QuoteName(t.policy.Column) + " = " + t.tenant()
}

// ReadSchema reads a file whose migrations have run.
func ReadSchema(ctx context.Context, db sqlrows.Querier, declared Declarations) (*Schema, error) {
	s := &Schema{declared: declared, protected: make(map[string]*table), views: make(map[string]string)}
	if err := s.readObjects(ctx, db); err != nil {
		return nil, fmt.Errorf("read the tables of the tenants: %w", err)
	}
	if err := errors.Join(s.readUniqueKeys(ctx, db), s.readForeignKeys(ctx, db)); err != nil {
		return nil, fmt.Errorf("read the keys of the tenants' tables: %w", err)
	}
	s.checkTriggers()
	return s, nil
}

// Gaps describes each way in which a tenant could reach the rows of another, and each policy that cannot be enforced.
func (s *Schema) Gaps() []string { return s.gaps }

// Undeclared returns the tables that neither have a policy nor are shared.
func (s *Schema) Undeclared() []string {
	hasPolicy := func(name string) bool { return len(s.declared.policies[name]) > 0 }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.protected)), hasPolicy)
}

// selectObjects leaves out SQLite's own tables, and those in which a virtual table keeps its data. An object's columns are separated by
// line breaks.
const selectObjects = `SELECT coalesce(t.type, s.type), lower(s.name), s.sql, coalesce(NOT t.wr, false),
		CASE t.type WHEN 'table' THEN (SELECT group_concat(lower(name), char(10)) FROM pragma_table_info(s.name)) ELSE '' END
	FROM sqlite_schema s LEFT JOIN pragma_table_list t ON t.schema = 'main' AND t.name = s.name AND s.type <> 'trigger'
	WHERE s.type <> 'index' AND s.name NOT GLOB 'sqlite_*' AND t.type IS NOT 'shadow' ORDER BY s.rowid`

func (s *Schema) readObjects(ctx context.Context, db sqlrows.Querier) error {
	var kind, name, definition, columns string
	var hasRowid bool
	return sqlrows.ForEach(ctx, db, selectObjects, nil, []any{&kind, &name, &definition, &hasRowid, &columns}, func() {
		switch kind {
		case "view":
			s.views[name] = definition
		case "trigger":
			s.triggers = append(s.triggers, trigger{name: name, definition: definition})
		default:
			s.addTable(&table{name: name, columns: strings.Split(columns, "\n"), hasRowid: hasRowid}, sqlscan.WordsOf(definition))
		}
	})
}

func (s *Schema) addTable(t *table, definition sqlscan.Words) {
	policy, err := s.declared.conditionOf(t.name)
	switch {
	case err != nil:
		s.gaps = append(s.gaps, err.Error())
	case policy == nil && s.declared.IsShared(t.name):
		return
	case policy == nil, policy.IsTrue:
		t.policy = policy
	case definition.Begins("CREATE VIRTUAL"):
		s.addGap("SQLite cannot enforce a policy on the virtual table %s: declare it with modules.SharedTables, and join it with a table "+
			"that has the policy", t.name)
	case !slices.Contains(t.columns, policy.Column):
		s.addGap("the policy of the table %s names the column %s, which is missing or generated", t.name, policy.Column)
	default:
		t.policy = policy
		if definition.Has("ON CONFLICT REPLACE") {
			s.addGap("the table %s has ON CONFLICT REPLACE, which deletes rows without a policy: use an upsert in its place", t.name)
		}
	}
	s.protected[t.name] = t
}

func (s *Schema) addGap(format string, args ...any) {
	s.gaps = append(s.gaps, fmt.Sprintf(format, args...))
}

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

// selectForeignKeys yields the columns of each key, and those that they refer to. A key that names none refers to the primary key.
const selectForeignKeys = `SELECT lower(t.name), lower(k."table"), group_concat(lower(k."from"), char(10) ORDER BY k.seq),
		group_concat(lower(coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1), '')), char(10) ORDER BY k.seq)
	FROM sqlite_schema t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table' GROUP BY t.name, k.id`

func (s *Schema) readForeignKeys(ctx context.Context, db sqlrows.Querier) error {
	var child, parent, columns, parentColumns string
	return sqlrows.ForEach(ctx, db, selectForeignKeys, nil, []any{&child, &parent, &columns, &parentColumns}, func() {
		key := tenanttables.ForeignKey{
			Table: child, Columns: strings.Split(columns, "\n"), TenantColumn: s.protected[child].tenantColumn(),
			Parent: parent, ParentColumns: strings.Split(parentColumns, "\n"), ParentTenantColumn: s.protected[parent].tenantColumn(),
		}
		if gap := key.Gap(); gap != "" {
			s.gaps = append(s.gaps, gap)
		}
	})
}
