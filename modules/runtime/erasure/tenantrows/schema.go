package tenantrows

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
)

// engine has what differs between SQLite and PostgreSQL. Its methods take a context for all tenants.
type engine interface {
	// readTables returns the declared tables, and any others that a key or trigger may reach.
	readTables(context.Context, []tenanttables.Table) ([]*table, error)
	readRoutines(context.Context) ([]routine, error)
	// gaps describes the obstacles that only this engine has.
	gaps(ctx context.Context, owned []*table) ([]string, error)

	// search runs queries that may read a whole table, without a time limit.
	search(ctx context.Context, queries func(sqlrows.Querier) error) error
	// selectTenant returns false if id is no value of the type of the table's tenant column.
	selectTenant(ctx context.Context, t *table, id string) (s selection, isValid bool, err error)
	// keyText returns SQL for the text of a key's column. keyParameter turns that text into a parameter with the given number.
	keyText(alias string, c column) string
	keyParameter(number int, c column, text string) (sql string, argument any, err error)
	// followKey calls read with conditions that together select the tenant's rows from a key on, and need no sorting of all of them.
	followKey(ctx context.Context, s selection, from [][]byte, read readFunc) error
	// valueText returns SQL for the text of a column, which parseValue reads as nil, a bool, a json.Number, a string, bytes or a document.
	valueText(alias string, c column) string
	parseValue(c column, text string) (any, error)

	// deleteRows runs in a transaction. Triggers must see only what the tenant does.
	deleteRows(ctx context.Context, id string, b batch) (deleted int64, err error)
	// removeCopies removes what the engine has derived from deleted rows.
	removeCopies(ctx context.Context, owned []*table) error
}

// readFunc reads the rows that meet a condition, in the order of their keys.
type readFunc func(db sqlrows.Querier, condition string) error

// table is a table of the module, or one outside that is related to it.
type table struct {
	tenanttables.Table
	schema string
	// source names the table in a statement, without the tables that inherit from it.
	source string
	// isVirtual is true for a virtual table of SQLite, and isOutside for a table that the module does not declare.
	isVirtual, isOutside bool
	columns              []column
	// key identifies a row. It is the primary key, or else the row's position.
	key []column
	// references are the foreign keys that refer to this table.
	references []foreignKey
}

type column struct {
	name string
	// typ is in lower case, and has no size. For a domain it is the base type.
	typ string
	// isString is true for PostgreSQL's types of text, whose comparison may ignore the case.
	isString bool
}

func (c column) of(alias string) string { return alias + "." + sqlconn.QuoteName(c.name) }

type foreignKey struct {
	child                  *table
	columns, parentColumns []string
}

// joinCondition pairs the rows of the aliases child and parent.
func (k foreignKey) joinCondition() string {
	var pairs []string
	for i, name := range k.columns {
		pairs = append(pairs, "parent."+sqlconn.QuoteName(k.parentColumns[i])+" = child."+sqlconn.QuoteName(name))
	}
	return strings.Join(pairs, " AND ")
}

// tenantColumn returns false unless exactly one column says whose a row is.
func (t *table) tenantColumn() (_ column, exists bool) {
	columns := t.ownerColumns()
	if len(columns) != 1 {
		return column{}, false
	}
	return columns[0], true
}

func (t *table) ownerColumns() []column {
	return slices.DeleteFunc(slices.Clone(t.columns), func(c column) bool { return !slices.Contains(t.OwnerColumns, sqlscan.Fold(c.name)) })
}

func (t *table) isOwned() bool {
	_, hasColumn := t.tenantColumn()
	return hasColumn
}

// isUnclear reports whether nothing says whose rows t has, or several columns do.
func (t *table) isUnclear() bool {
	isShared := t.IsShared && len(t.OwnerColumns) == 0
	return !t.isOwned() && !isShared && !t.isOutside
}

// schema is a module's database with its tables, in the order of their names.
type schema struct {
	engine
	db     *moduledb.DB
	sql    *sql.DB
	tables []*table
	// owned has the tables with one tenant column.
	owned []*table
}

// readSchema takes a context for all tenants.
func readSchema(ctx context.Context, db *moduledb.DB) (*schema, error) {
	declared, err := db.TenantTables(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the policies of the module %s: %w", db.Module(), err)
	}
	s := &schema{db: db, sql: moduledb.SQL(db)}
	s.engine = sqliteEngine{db: db, sql: s.sql}
	if db.Shared() {
		s.engine = postgresEngine{sql: s.sql, schemas: declared.Schemas, role: declared.Role, setting: tenanttables.SettingOf(db.Tenant())}
	}
	if s.tables, err = s.readTables(ctx, declared.Tables); err != nil {
		return nil, fmt.Errorf("read the tables of the module %s: %w", db.Module(), err)
	}
	slices.SortFunc(s.tables, func(a, b *table) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.schema, b.schema)) })
	s.owned = slices.DeleteFunc(slices.Clone(s.tables), func(t *table) bool { return !t.isOwned() })
	return s, nil
}

// searchValue runs a query for one value, without a time limit.
func (s *schema) searchValue(ctx context.Context, into any, query string, arguments ...any) error {
	return s.search(ctx, func(db sqlrows.Querier) error { return db.QueryRowContext(ctx, query, arguments...).Scan(into) })
}

// searchRows is [sqlrows.ForEach] without a time limit.
func (s *schema) searchRows(ctx context.Context, query string, arguments, into []any, fn func()) error {
	return s.search(ctx, func(db sqlrows.Querier) error { return sqlrows.ForEach(ctx, db, query, arguments, into, fn) })
}

// listOf joins the SQL for each column with commas.
func listOf(alias string, columns []column, sql func(alias string, c column) string) string {
	var list []string
	for _, c := range columns {
		list = append(list, sql(alias, c))
	}
	return strings.Join(list, ", ")
}

// pointersTo returns the destinations for scanning a row into values.
func pointersTo[T any](values []T) (pointers []any) {
	for i := range values {
		pointers = append(pointers, &values[i])
	}
	return pointers
}

// keyOf returns the columns at the places 1, 2 and so on.
func keyOf(byPlace map[int]column) (key []column) {
	for place := 1; byPlace[place].name != ""; place++ {
		key = append(key, byPlace[place])
	}
	return key
}

// readTexts runs a query with one column.
func readTexts(ctx context.Context, db *sql.DB, query string, arguments ...any) (texts []string, err error) {
	var text string
	err = sqlrows.ForEach(ctx, db, query, arguments, []any{&text}, func() { texts = append(texts, text) })
	return texts, err
}
