package tenantrows

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/status"
)

// A query of an export reads minQueryRows rows at first, and more as it learns their size.
const (
	minQueryRows = 16
	maxQueryRows = 4096
)

// Export returns the next of the rows that [Delete] would remove, as JSON Lines. They take at most maxBytes, unless one row has more.
// The first cursor is empty, and so is the one after the last row. The first call runs [Check].
func Export(ctx context.Context, db *moduledb.DB, id, cursor string, maxBytes int) (lines []byte, nextCursor string, err error) {
	if db.Tenant() == "" {
		return nil, "", nil
	}
	ctx = db.Tenant().All().With(ctx)
	s, err := readSchema(ctx, db)
	if err != nil {
		return nil, "", err
	}
	p := page{schema: s, id: id, maxBytes: maxBytes}
	if cursor == "" {
		err = s.check(ctx)
	} else {
		err = p.resume(cursor)
	}
	if err != nil {
		return nil, "", err
	}
	for _, t := range s.owned {
		if err := p.addTable(ctx, t); err != nil {
			return nil, "", fmt.Errorf("export the table %s of the module %s: %w", t.Name, db.Module(), err)
		}
		if p.isFull {
			return p.lines, p.last.encode(), nil
		}
	}
	return p.lines, "", nil
}

// position names a row by its table and the texts of its key.
type position struct {
	schema, table string
	key           []string
}

// encode returns a cursor. Its texts are bytes in JSON, because SQLite's need not be UTF-8.
func (p position) encode() string {
	parts := [][]byte{[]byte(p.schema), []byte(p.table)}
	for _, text := range p.key {
		parts = append(parts, []byte(text))
	}
	data, _ := json.Marshal(parts) // bytes cannot fail
	return base64.RawURLEncoding.EncodeToString(data)
}

// page is one call of [Export].
type page struct {
	*schema
	id       string
	maxBytes int

	lines  []byte
	isFull bool
	// last is the latest row of this page or an earlier one. skipped has the tables that earlier pages have finished.
	last    position
	skipped []*table
}

var errCursor = status.New(status.Invalid, "invalid_cursor", "the cursor does not fit the module's tables: begin the export again")

func (p *page) resume(cursor string) error {
	var parts [][]byte
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || json.Unmarshal(data, &parts) != nil || len(parts) < 2 {
		return errCursor
	}
	p.last = position{schema: string(parts[0]), table: string(parts[1])}
	for _, part := range parts[2:] {
		p.last.key = append(p.last.key, string(part))
	}
	at := slices.IndexFunc(p.owned, p.hasLastRow)
	if at < 0 || len(p.last.key) != len(sortKey(p.owned[at])) {
		return errCursor
	}
	p.skipped = p.owned[:at]
	return p.refuse(p.ownerGaps())
}

func (p *page) hasLastRow(t *table) bool { return t.schema == p.last.schema && t.Name == p.last.table }

// keyBefore returns the key after which the next rows of t follow, or nil.
func (p *page) keyBefore(t *table) []string {
	if p.hasLastRow(t) {
		return p.last.key
	}
	return nil
}

// sortKey leaves out a leading tenant column, so that the search in the index begins at the page's first row.
func sortKey(t *table) []column {
	if tenant, _ := t.tenantColumn(); len(t.key) > 1 && t.key[0] == tenant {
		return t.key[1:]
	}
	return t.key
}

func (p *page) addTable(ctx context.Context, t *table) error {
	if slices.Contains(p.skipped, t) {
		return nil
	}
	var selected selection
	var isNeeded bool
	var err error
	if p.hasLastRow(t) {
		selected, isNeeded, err = p.selectTenant(ctx, t, p.id)
	} else {
		selected, isNeeded, err = p.find(ctx, t, p.id)
	}
	if err != nil || !isNeeded {
		return err
	}
	ranges, err := p.ranges(ctx, selected, p.keyBefore(t))
	if err != nil {
		return err
	}
	limit := minQueryRows
	for condition := range ranges {
		for hasMore := true; hasMore; {
			sizeBefore := len(p.lines)
			count, err := p.addRows(ctx, selected, condition, limit)
			if err != nil || p.isFull {
				return err
			}
			if hasMore = count == limit; hasMore {
				rowBytes := (len(p.lines) - sizeBefore) / count
				limit = max(1, min(4*limit, maxQueryRows, (p.maxBytes-len(p.lines))/rowBytes+1))
			}
		}
	}
	return nil
}

// addRows adds up to limit rows that meet a condition.
func (p *page) addRows(ctx context.Context, s selection, condition string, limit int) (count int, err error) {
	query, arguments, err := p.query(s, condition, limit)
	if err != nil {
		return 0, err
	}
	rows, err := p.sql.QueryContext(ctx, query, arguments...)
	if err != nil {
		return 0, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	key := make([]string, len(sortKey(s.table)))
	texts := make([]sql.NullString, len(s.columns))
	into := append(pointersTo(key), pointersTo(texts)...)
	for ; rows.Next(); count++ {
		if err := rows.Scan(into...); err != nil {
			return count, err
		}
		longer, err := p.appendLine(p.lines, s.table, texts)
		if err != nil {
			return count, err
		}
		if p.isFull = len(longer) > p.maxBytes && len(p.lines) > 0; p.isFull {
			break
		}
		p.lines = longer
		p.last = position{s.schema, s.Name, slices.Clone(key)}
	}
	return count, rows.Err()
}

func (p *page) query(s selection, condition string, limit int) (query string, arguments []any, err error) {
	key := sortKey(s.table)
	order := listOf("t", key, func(alias string, c column) string { return c.of(alias) })
	arguments = []any{s.argument}
	var parameters []string
	for i, text := range p.keyBefore(s.table) {
		parameter, argument, err := p.keyParameter(len(arguments)+1, key[i], text)
		if err != nil {
			return "", nil, errCursor
		}
		parameters = append(parameters, parameter)
		arguments = append(arguments, argument)
	}
	if parameters != nil {
		condition += " AND (" + order + ") > (" + strings.Join(parameters, ", ") + ")"
	}
	query = fmt.Sprintf("SELECT %s, %s FROM %s AS t WHERE %s ORDER BY %s LIMIT %d",
		listOf("t", key, p.keyText), listOf("t", s.columns, p.valueText), s.source, condition, order, limit)
	return query, arguments, nil
}
