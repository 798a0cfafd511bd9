package tenantrows

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlrows"
	"holon/transport/status"
)

const (
	// A query of an export reads minQueryRows rows at first, and more as it learns their size.
	minQueryRows = 16
	maxQueryRows = 4096
	// The engine plans the first maxFreeQueries on a table as it likes, so an index on the tenant column serves a small tenant. But such a
	// plan may sort all the tenant's rows each time, so later queries follow the key.
	maxFreeQueries = 6
)

var (
	errCursor = status.New(status.Invalid, "invalid_cursor", "the cursor does not fit the module's tables: begin the export again")
	// errPageFull ends the reading, and is no failure.
	errPageFull = errors.New("the page is full")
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
	tables, err := p.begin(ctx, cursor)
	if err != nil {
		return nil, "", err
	}
	for _, t := range tables {
		switch err := p.addTable(ctx, t); {
		case errors.Is(err, errPageFull):
			data, _ := json.Marshal(p.at) // it has only texts and numbers
			return p.lines, base64.RawURLEncoding.EncodeToString(data), nil
		case err != nil:
			return nil, "", fmt.Errorf("export the table %s of the module %s: %w", t.Name, db.Module(), err)
		}
	}
	return p.lines, "", nil
}

// position is the content of a cursor.
type position struct {
	Schema, Table string
	// Key has the texts of the sortKey of the table's latest row, or is empty. They are bytes, because SQLite's need not be UTF-8.
	Key [][]byte
	// Queries counts those on the table so far.
	Queries int
}

func (p position) isIn(t *table) bool { return t.schema == p.Schema && t.Name == p.Table }

// sortKey leaves out a leading tenant column, so that the search in the index begins at the page's first row.
func sortKey(t *table) []column {
	if tenant, _ := t.tenantColumn(); len(t.key) > 1 && t.key[0] == tenant {
		return t.key[1:]
	}
	return t.key
}

// page is one call of [Export].
type page struct {
	*schema
	id       string
	maxBytes int

	lines []byte
	at    position
	// queryRows is the limit of the next query.
	queryRows int
}

// begin returns the tables that are left.
func (p *page) begin(ctx context.Context, cursor string) ([]*table, error) {
	if cursor == "" {
		return p.owned, p.checkFor(ctx, p.id)
	}
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || json.Unmarshal(data, &p.at) != nil {
		return nil, errCursor
	}
	i := slices.IndexFunc(p.owned, p.at.isIn)
	if i < 0 || (p.at.Key != nil && len(p.at.Key) != len(sortKey(p.owned[i]))) {
		return nil, errCursor
	}
	return p.owned[i:], p.refuse(p.ownerGaps())
}

func (p *page) addTable(ctx context.Context, t *table) error {
	selectRows := p.selectTenant
	if !p.at.isIn(t) {
		selectRows = p.find
		p.at = position{Schema: t.schema, Table: t.Name}
	}
	s, mayHaveRows, err := selectRows(ctx, t, p.id)
	if err != nil || !mayHaveRows {
		return err
	}
	p.queryRows = minQueryRows
	for p.at.Queries < maxFreeQueries {
		var hasMore bool
		err := p.search(ctx, func(db sqlrows.Querier) (err error) {
			hasMore, err = p.addRows(ctx, db, s, s.filter("t"))
			return err
		})
		if err != nil || !hasMore {
			return err
		}
	}
	return p.followKey(ctx, s, p.at.Key, func(db sqlrows.Querier, condition string) error {
		for {
			if hasMore, err := p.addRows(ctx, db, s, condition); err != nil || !hasMore {
				return err
			}
		}
	})
}

// addRows runs one query for the next rows that meet a condition.
func (p *page) addRows(ctx context.Context, db sqlrows.Querier, s selection, condition string) (hasMore bool, err error) {
	query, arguments, err := p.nextQuery(s, condition)
	if err != nil {
		return false, err
	}
	p.at.Queries++
	rows, err := db.QueryContext(ctx, query, arguments...)
	if err != nil {
		return false, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	sizeBefore := len(p.lines)
	count := 0
	for ; rows.Next(); count++ {
		if err := p.addRow(rows, s.table); err != nil {
			return false, err
		}
	}
	if count < p.queryRows {
		return false, rows.Err()
	}
	rowBytes := (len(p.lines) - sizeBefore) / count
	rowsThatFit := max(p.maxBytes-len(p.lines), 0) / rowBytes
	p.queryRows = min(8*p.queryRows, maxQueryRows, rowsThatFit+1)
	return true, rows.Err()
}

func (p *page) addRow(rows *sql.Rows, t *table) error {
	key := make([][]byte, len(sortKey(t)))
	texts := make([]sql.NullString, len(t.columns))
	if err := rows.Scan(append(pointersTo(key), pointersTo(texts)...)...); err != nil {
		return err
	}
	longer, err := p.appendLine(p.lines, t, texts)
	if err != nil {
		return err
	}
	if len(longer) > p.maxBytes && len(p.lines) > 0 {
		return errPageFull
	}
	p.lines = longer
	p.at.Key = key
	return nil
}

func (p *page) nextQuery(s selection, condition string) (query string, arguments []any, err error) {
	key := sortKey(s.table)
	order := listOf("t", key, func(alias string, c column) string { return c.of(alias) })
	arguments = []any{s.argument}
	var parameters []string
	for i, text := range p.at.Key {
		parameter, argument, err := p.keyParameter(len(arguments)+1, key[i], string(text))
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
		listOf("t", key, p.keyText), listOf("t", s.columns, p.valueText), s.source, condition, order, p.queryRows)
	return query, arguments, nil
}
