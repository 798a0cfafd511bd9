package tenantrows

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/transport/contract"
	"holon/transport/runtime/tenancy/closedtenants"
)

type sqliteEngine struct {
	db  *moduledb.DB
	sql *sql.DB
}

func (e sqliteEngine) search(_ context.Context, queries func(sqlrows.Querier) error) error {
	return queries(e.sql)
}

func (sqliteEngine) selectTenant(_ context.Context, t *table, id string) (_ selection, isValid bool, _ error) {
	tenant, _ := t.tenantColumn()
	value, invalid := portable.CastText(id, cmp.Or(t.Cast, "text"))
	filter := func(alias string) string { return tenant.of(alias) + " = $1" }
	return selection{table: t, filter: filter, argument: value}, invalid == nil, nil
}

// keyText yields the first letter of the value's storage class, and then the value. No driver takes such a text for a time or a boolean.
func (sqliteEngine) keyText(alias string, c column) string {
	return fmt.Sprintf(`CASE typeof(%[1]s) WHEN 'text' THEN 't' || %[1]s WHEN 'blob' THEN 'b' || hex(%[1]s)
		WHEN 'integer' THEN 'i' || %[1]s WHEN 'real' THEN 'r' || quote(%[1]s) END`, c.of(alias))
}

// parseStored is the reverse of keyText.
func parseStored(text string) (any, error) {
	if text == "" {
		return nil, errors.New("the value has no storage class")
	}
	switch class, value := text[0], text[1:]; class {
	case 'i':
		return strconv.ParseInt(value, 10, 64)
	case 'r':
		f, err := strconv.ParseFloat(value, 64)
		if math.IsInf(f, 0) { // SQLite writes infinity as a number that is out of range
			return f, nil
		}
		return f, err
	case 'b':
		return hex.AppendDecode([]byte{}, []byte(value))
	default:
		return value, nil
	}
}

func (sqliteEngine) keyParameter(number int, _ column, text string) (sql string, argument any, err error) {
	argument, err = parseStored(text)
	return "$" + strconv.Itoa(number), argument, err
}

func (e sqliteEngine) followKey(_ context.Context, s selection, _ [][]byte, read readFunc) error {
	if tenant, _ := s.tenantColumn(); s.key[0] == tenant {
		return read(e.sql, s.filter("t"))
	}
	return read(e.sql, withoutIndex(s.filter("t")))
}

func (e sqliteEngine) valueText(alias string, c column) string { return e.keyText(alias, c) }

func (sqliteEngine) parseValue(c column, text string) (any, error) {
	value, err := parseStored(text)
	switch v := value.(type) {
	case int64:
		if (c.typ == "boolean" || c.typ == "bool") && (v == 0 || v == 1) {
			return v == 1, err
		}
		return json.Number(strconv.FormatInt(v, 10)), err
	case float64:
		return parseFloat(v), err
	case []byte:
		if isDocument(c, v) {
			return parseJSON(string(v))
		}
	case string:
		return parseText(c, v)
	}
	return value, err
}

// parseFloat names infinity as PostgreSQL does.
func parseFloat(f float64) any {
	switch {
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return f
}

func parseText(c column, text string) (any, error) {
	if d, isDecimal := portable.ParseDecimal(text); isDecimal && c.typ == "numeric_text" {
		return json.Number(d.String()), nil
	}
	switch {
	case !utf8.ValidString(text):
		return []byte(text), nil
	case isDocument(c, []byte(text)):
		return parseJSON(text)
	}
	return text, nil
}

func isDocument(c column, value []byte) bool {
	return strings.HasPrefix(c.typ, "json") && json.Valid(value)
}

// deleteRows runs as the tenant, whose policy selects exactly its rows on SQLite. Each row has a statement of its own, because SQLite
// applies RESTRICT at once, and limits the depth of a cascade.
func (e sqliteEngine) deleteRows(ctx context.Context, id string, b batch) (deleted int64, err error) {
	if ctx, err = (contract.ContextValue[string]{Name: string(e.db.Tenant())}).With(closedtenants.Exempt(ctx), id); err != nil {
		return 0, err
	}
	if b.hasCycle {
		if _, err := e.sql.ExecContext(ctx, "PRAGMA defer_foreign_keys = ON"); err != nil { // until the transaction ends
			return 0, err
		}
	}
	statements := make(map[*selection]string)
	for _, r := range b.rows {
		if statements[r.from] == "" {
			statements[r.from] = deleteByKey(r.from.table)
		}
		key := make([]any, len(r.key))
		for i, text := range r.key {
			if key[i], err = parseStored(text); err != nil {
				return 0, err
			}
		}
		existed, err := sqlconn.ExecAffectsRows(ctx, e.sql, statements[r.from], key...)
		if err != nil {
			return 0, err
		}
		if existed {
			deleted++
		}
	}
	return deleted, nil
}

func deleteByKey(t *table) string {
	var matches []string
	for _, c := range t.key {
		matches = append(matches, sqlconn.QuoteName(c.name)+" = ?")
	}
	return "DELETE FROM " + t.source + " WHERE " + strings.Join(matches, " AND ")
}

// pagesPerMerge limits the work of one transaction on a full-text index.
const pagesPerMerge = 200

// removeCopies rewrites the full-text indexes, which keep the words of a deleted row until their segments are merged. The journal
// has older versions of the pages.
func (e sqliteEngine) removeCopies(ctx context.Context, owned []*table) error {
	if len(owned) == 0 {
		return nil
	}
	const query = `SELECT name FROM sqlite_schema
		WHERE type = 'table' AND sql LIKE 'CREATE VIRTUAL TABLE%USING%fts5%' AND sql NOT LIKE '%fts5vocab%'`
	indexes, err := readTexts(ctx, e.sql, query)
	if err != nil {
		return fmt.Errorf("find the full-text indexes: %w", err)
	}
	for _, index := range indexes {
		// A negative number begins a merge of all segments, and a positive one continues it.
		for pages, hasMerged := -pagesPerMerge, true; hasMerged; pages = pagesPerMerge {
			if hasMerged, err = e.merge(ctx, index, pages); err != nil {
				return fmt.Errorf("merge the full-text index %s: %w", index, err)
			}
		}
	}
	return e.db.EmptyJournal(ctx)
}

// merge returns false if the index had nothing to merge. The command itself counts as one change.
func (e sqliteEngine) merge(ctx context.Context, index string, pages int) (hasMerged bool, err error) {
	err = transact(ctx, e.sql, func(ctx context.Context) error {
		var before int64
		if err := e.sql.QueryRowContext(ctx, "SELECT total_changes()").Scan(&before); err != nil {
			return err
		}
		command := fmt.Sprintf("INSERT INTO %[1]s (%[1]s, rank) VALUES ('merge', %d)", sqlconn.QuoteName(index), pages)
		if _, err := e.sql.ExecContext(ctx, command); err != nil {
			return err
		}
		return e.sql.QueryRowContext(ctx, "SELECT total_changes() > $1 + 1", before).Scan(&hasMerged)
	})
	return hasMerged, err
}
