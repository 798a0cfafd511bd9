package rowsecurity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/sqltree"
	"holon/modules/runtime/db/tenanttables"
)

// Schema has the tables, views and triggers of a file, with their names in lower case. It does not change after [ReadSchema].
type Schema struct {
	declared Declarations
	// protected has the tables that are not shared.
	protected map[string]*table
	// saved has the declaration of each table that has a valid one.
	saved Saved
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
	s := &Schema{declared: declared, protected: make(map[string]*table), saved: Saved{}, views: make(map[string]string)}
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

// Tables returns the declaration of each table that the file had at the start.
func (s *Schema) Tables() (tables []tenanttables.Table) {
	for name, policy := range s.saved {
		t := tenanttables.Table{Name: name, IsShared: policy == nil || policy.IsTrue}
		switch {
		case t.IsShared:
		case s.declared.IsShared(name):
			t.OwnerGap = tenanttables.SharedAndOwnedGap(name)
		default:
			t.OwnerColumns = []string{policy.Column}
			t.Cast = policy.Setting.Type
		}
		tables = append(tables, t)
	}
	for name, t := range s.protected {
		if t.policy == nil {
			tables = append(tables, tenanttables.Table{Name: name})
		}
	}
	return tables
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
			s.addTable(&table{name: name, columns: strings.Split(columns, "\n"), hasRowid: hasRowid}, definition)
		}
	})
}

func (s *Schema) addTable(t *table, definition string) {
	policy, isShared, err := s.declared.policyOf(t.name)
	if err == nil && policy != nil && !policy.IsTrue {
		err = t.checkMayHave(policy.Column, definition)
	}
	switch {
	case err != nil:
		s.gaps = append(s.gaps, err.Error())
	case isShared, policy != nil:
		t.policy = policy
		s.saved[t.name] = policy
	case s.declared.Later == nil: // otherwise the later release has not saved its declarations, and only work for all may use the table
		s.gaps = append(s.gaps, tenanttables.UndeclaredGap(s.declared.Tenant, t.name))
	}
	if !isShared {
		s.protected[t.name] = t
	}
}

// checkMayHave returns an error if a filter on a column would not keep the tenants of t apart.
func (t *table) checkMayHave(tenantColumn, definition string) error {
	words := sqlscan.WordsOf(definition)
	switch {
	case words.Begins("CREATE VIRTUAL"):
		return fmt.Errorf("SQLite cannot enforce a policy on the virtual table %s: declare it with modules.SharedTables, and join it with a table "+
			"that has the policy", t.name)
	case !slices.Contains(t.columns, tenantColumn):
		return fmt.Errorf("the policy of the table %s names the column %s, which is missing or generated", t.name, tenantColumn)
	case words.Has("ON CONFLICT REPLACE"):
		return fmt.Errorf("the table %s has ON CONFLICT REPLACE, which deletes rows without a policy: use an upsert in its place", t.name)
	case hasCollation(tenantColumn, definition):
		return fmt.Errorf("the column %s of the table %s has a collation, under which two tenants could be equal: remove it", tenantColumn, t.name)
	}
	return nil
}

func hasCollation(column, definition string) bool {
	statement, _ := sqltree.Parse(definition)
	return slices.ContainsFunc(statement.At(statement.Index("(")).Inner.Split(","), func(item sqltree.Nodes) bool {
		_, collation := item.Cut("COLLATE")
		return item.NameAt(0) == column && len(collation) > 0 && collation.NameAt(0) != "binary"
	})
}
