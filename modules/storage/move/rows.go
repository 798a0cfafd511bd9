package move

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/storage"
	"holon/modules/storage/postgres"
	"holon/transport/events"
)

// source reads a table of either side from its start, and sums up what it has read.
type source struct {
	table *table
	rows  *sql.Rows
	// row is the present one, and into are pointers to its values. With a shard there is one value more than columns.
	row   []any
	into  []any
	key   int
	shard bool
	// fits refuses values that the other side would not keep as they are; nil takes all.
	fits func(column, any) error
	sum  sum
	err  error
}

// read begins to read a table. as is how a statement asks for a column.
func read(ctx context.Context, db storage.DBTX, t *table, as func(column) string) (*source, error) {
	columns := make([]string, len(t.columns))
	s := &source{table: t, row: make([]any, len(t.columns)), into: make([]any, len(t.columns))}
	for i, c := range t.columns {
		columns[i], s.into[i] = as(c), &s.row[i]
	}
	rows, err := db.QueryContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+quoted(t.name)) //nolint:rowserrcheck // Err does
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", t.name, err)
	}
	s.rows = rows
	return s, nil
}

func fromFile(c column) string   { return inFile(quoted(c.name)) }
func fromServer(c column) string { return c.kind.onServer(quoted(c.name)) }

// Next goes to the next row.
func (s *source) Next() bool {
	if s.err != nil || !s.rows.Next() {
		return false
	}
	if s.err = s.rows.Scan(s.into...); s.err != nil {
		return false
	}
	for i, c := range s.table.columns {
		v, err := c.kind.value(s.row[i])
		if text, is := v.(string); is && isErrorText(s.table.name, c.name) {
			v = asText(text)
		}
		if err == nil && s.fits != nil {
			err = s.fits(c, v)
		}
		if err != nil {
			s.err = &UnlikeError{Module: s.table.module, Table: s.table.name, Reason: fmt.Sprintf("column %s of %s %v", c.name, s.rowName(), err)}
			return false
		}
		s.row[i] = v
	}
	s.sum.add(s.row)
	return true
}

// rowName names the present row by its primary key, or by its place.
func (s *source) rowName() string {
	var keys []string
	for i, c := range s.table.columns {
		if c.key {
			keys = append(keys, fmt.Sprintf("%s = %#v", c.name, s.row[i]))
		}
	}
	if len(keys) == 0 {
		return fmt.Sprint("row number ", s.sum.rows+1)
	}
	return "the row with " + strings.Join(keys, " and ")
}

// Values returns the present row.
func (s *source) Values() ([]any, error) {
	if !s.shard {
		return s.row, nil
	}
	key, _ := s.row[s.key].(string)
	return append(s.row[:len(s.row):len(s.row)], events.ShardOf(key)), nil
}

// Err returns why there are no more rows, nil at the end.
func (s *source) Err() error {
	if err := s.rows.Err(); err != nil && s.err == nil {
		return fmt.Errorf("read table %s: %w", s.table.name, err)
	}
	return s.err
}

// close ends the reading.
func (s *source) close() error { return errors.Join(s.Err(), s.rows.Close()) }

// sumOf reads all of a table.
func sumOf(ctx context.Context, db storage.DBTX, t *table, as func(column) string) (*sum, error) {
	s, err := read(ctx, db, t, as)
	if err != nil {
		return nil, err
	}
	for s.Next() {
	}
	return &s.sum, s.close()
}

// toServer copies a table of a file to the server.
func toServer(ctx context.Context, file storage.DBTX, server *sql.Conn, t *table) (*sum, error) {
	s, err := read(ctx, file, t, fromFile)
	if err != nil {
		return nil, err
	}
	s.fits = fitsServer
	columns := make([]string, 0, len(t.columns)+1)
	for _, c := range t.columns {
		columns = append(columns, c.name)
	}
	if s.shard = t.shard; s.shard {
		columns = append(columns, shard)
		s.key = slices.IndexFunc(t.columns, func(c column) bool { return c.name == "key" })
	}
	if err := postgres.CopyInto(ctx, server, t.name, columns, s); err != nil && s.err == nil { // else the server only repeats s.err
		return nil, errors.Join(fmt.Errorf("fill table %s: %w", t.name, err), s.rows.Close())
	}
	return &s.sum, s.close()
}

// perInsert is how many rows a file gets with one statement.
const perInsert = 32

// toFile copies a table of the server to a file.
func toFile(ctx context.Context, server, file storage.DBTX, t *table) (_ *sum, err error) {
	if _, err := file.ExecContext(ctx, "DELETE FROM "+quoted(t.name)); err != nil { // of what migrations have put there
		return nil, fmt.Errorf("empty table %s: %w", t.name, err)
	}
	row := "(" + strings.TrimSuffix(strings.Repeat("?, ", len(t.columns)), ", ") + ")"
	text := "INSERT INTO " + quoted(t.name) + " (" + strings.Join(t.names(), ", ") + ") VALUES " + row
	one, err := file.PrepareContext(ctx, text)
	if err != nil {
		return nil, fmt.Errorf("fill table %s: %w", t.name, err)
	}
	defer func() { err = errors.Join(err, one.Close()) }()
	many, err := file.PrepareContext(ctx, text+strings.Repeat(", "+row, perInsert-1))
	if err != nil {
		return nil, fmt.Errorf("fill table %s: %w", t.name, err)
	}
	defer func() { err = errors.Join(err, many.Close()) }()
	s, err := read(ctx, server, t, fromServer)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.fits = fitsFile
	n := len(t.columns)
	batch := make([]any, 0, perInsert*n)
	for s.Next() {
		if batch = append(batch, s.row...); len(batch) < cap(batch) {
			continue
		}
		if _, err := many.ExecContext(ctx, batch...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
		batch = batch[:0]
	}
	for rest := range slices.Chunk(batch, n) {
		if _, err := one.ExecContext(ctx, rest...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
	}
	return &s.sum, nil
}
