package move

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/postgres"
	"holon/transport/events"
)

// source reads a table of either side from its start, and sums up what it has read.
type source struct {
	table *table
	rows  *sql.Rows
	// row is the present one, and into are pointers to its values.
	row  []any
	into []any
	key  int
	// convert is forServer or forFile, or nil when the rows are only summed up.
	convert converter
	// values are those of the present row for the other side.
	values []any
	// seen counts the rows, also those that were refused.
	seen    int64
	refused []refusal
	sum     sum
	err     error
}

type converter func(column, any) (any, error)

// refusal is the first value of a column that cannot be copied, and how many there are.
type refusal struct {
	reason string
	rows   int64
}

// read begins to read a table. as is how a statement asks for a column.
func read(ctx context.Context, db storage.DBTX, t *table, as func(column) string, convert converter) (*source, error) {
	columns := make([]string, len(t.columns))
	n := len(t.columns)
	s := &source{table: t, row: make([]any, n), into: make([]any, n), values: make([]any, n), refused: make([]refusal, n), convert: convert}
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

// fromFile returns the SQL expression that selects a column from SQLite. The unary plus hides the column's declared type from the
// driver, which then returns the value as it is stored.
func fromFile(c column) string { return "+" + quoted(c.name) }

// fromServer returns the SQL expression that selects a column from PostgreSQL.
func fromServer(c column) string { return quoted(c.name) + casts[c.kind] }

// casts holds the cast with which a kind of column is selected from PostgreSQL. The other kinds need none.
var casts = map[kind]string{isText: "::text", isDecimal: "::text", isDocument: "::text", isInteger: "::int8", isFloat: "::float8"}

// Next goes to the next row that can be copied. It reads on after one that cannot, so that Err names every column.
func (s *source) Next() bool {
	for s.err == nil && s.rows.Next() {
		s.seen++
		if s.err = s.rows.Scan(s.into...); s.err == nil && s.take() {
			s.sum.add(s.row)
			return true
		}
	}
	return false
}

// take converts the present row, and reports whether it can be copied.
func (s *source) take() (ok bool) {
	ok = true
	for i, c := range s.table.columns {
		v, err := c.value(s.row[i])
		if text, is := v.(string); is && isErrorText(s.table.name, c.name) {
			v = asText(text)
		}
		if err == nil {
			s.row[i] = v
		}
		if err == nil && s.convert != nil {
			s.values[i], err = s.convert(c, v)
		}
		if err == nil {
			continue
		}
		ok = false
		if s.refused[i].rows++; s.refused[i].rows == 1 {
			s.refused[i].reason = fmt.Sprintf("column %s of %s %v", c.name, s.rowName(), err)
		}
	}
	return ok
}

// rowName names the present row by its primary key, or by its place.
func (s *source) rowName() string {
	var keys []string
	for i, c := range s.table.columns {
		if !c.key || s.row[i] == nil {
			continue
		}
		if text, is := s.row[i].(fmt.Stringer); is {
			keys = append(keys, c.name+" = "+text.String())
		} else {
			keys = append(keys, fmt.Sprintf("%s = %#v", c.name, s.row[i]))
		}
	}
	if len(keys) == 0 {
		return fmt.Sprint("row number ", s.seen)
	}
	return "the row with " + strings.Join(keys, " and ")
}

// Values returns the present row.
func (s *source) Values() ([]any, error) {
	if !s.table.shard {
		return s.values, nil
	}
	key, _ := s.row[s.key].(string)
	return append(slices.Clip(s.values), events.ShardOf(key)), nil
}

// Err returns why there are no more rows, or an *UnlikeError for each column with a value that was refused.
func (s *source) Err() error {
	if err := cmp.Or(s.err, s.rows.Err()); err != nil {
		return fmt.Errorf("read table %s: %w", s.table.name, err)
	}
	var errs []error
	for _, r := range s.refused {
		if r.rows > 1 {
			r.reason += fmt.Sprintf(" (%d rows in all)", r.rows)
		}
		if r.rows > 0 {
			errs = append(errs, s.table.unlike(r.reason))
		}
	}
	return errors.Join(errs...)
}

// close ends the reading.
func (s *source) close() error { return errors.Join(s.Err(), s.rows.Close()) }

// sumOf reads all of a table. convert may be nil.
func sumOf(ctx context.Context, db storage.DBTX, t *table, as func(column) string, convert converter) (*sum, error) {
	s, err := read(ctx, db, t, as, convert)
	if err != nil {
		return nil, err
	}
	for s.Next() {
	}
	return &s.sum, s.close()
}

// toServer copies a table of a file to the server.
func toServer(ctx context.Context, file storage.DBTX, server *sql.Conn, t *table) (*sum, error) {
	s, err := read(ctx, file, t, fromFile, forServer)
	if err != nil {
		return nil, err
	}
	var columns []string
	for _, c := range t.columns {
		columns = append(columns, c.name)
	}
	if t.shard {
		columns = append(columns, shard)
		s.key = slices.Index(columns, "key")
	}
	if err := postgres.CopyInto(ctx, server, t.name, columns, s); err != nil && s.Err() == nil { // else the server only repeats that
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
	many, err := file.PrepareContext(ctx, text+strings.Repeat(", "+row, perInsert-1))
	if err != nil {
		return nil, fmt.Errorf("fill table %s: %w", t.name, err)
	}
	defer func() { err = errors.Join(err, many.Close()) }()
	s, err := read(ctx, server, t, fromServer, forFile)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	n := len(t.columns)
	batch := make([]any, 0, perInsert*n)
	for s.Next() {
		if batch = append(batch, s.values...); len(batch) < cap(batch) {
			continue
		}
		if _, err := many.ExecContext(ctx, batch...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
		batch = batch[:0]
	}
	for rest := range slices.Chunk(batch, n) {
		if _, err := file.ExecContext(ctx, text, rest...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
	}
	return &s.sum, nil
}

// sum tells the rows of a table from others, in whatever order they are read: it adds up what SHA-256 makes of each.
type sum struct {
	rows  int64
	parts [4]uint64
	row   []byte
}

// add takes a row of values as column.value returns them.
func (s *sum) add(row []any) {
	b := s.row[:0]
	for _, v := range row {
		switch v := v.(type) {
		case nil:
			b = append(b, 0)
		case bool:
			b = append(b, 1, 0)
			if v {
				b[len(b)-1] = 1
			}
		case int64:
			b = binary.BigEndian.AppendUint64(append(b, 2), uint64(v))
		case float64:
			b = binary.BigEndian.AppendUint64(append(b, 3), math.Float64bits(v))
		case string:
			b = appendSized(b, 4, v)
		case []byte:
			b = appendSized(b, 5, v)
		case time.Time:
			b = binary.BigEndian.AppendUint64(append(b, 6), uint64(v.UnixMicro()))
		case portable.Decimal:
			b = appendSized(b, 7, v.Key())
		case document:
			b = appendSized(b, 8, v.key)
		}
	}
	s.row = b
	hash := sha256.Sum256(b)
	for i := range s.parts {
		s.parts[i] += binary.BigEndian.Uint64(hash[8*i:])
	}
	s.rows++
}

func appendSized[T string | []byte](b []byte, tag byte, v T) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, tag), uint64(len(v))), v...)
}

// equals reports whether both have seen the same rows.
func (s *sum) equals(o *sum) bool { return s.rows == o.rows && s.parts == o.parts }

// String is the sum for people.
func (s *sum) String() string { return fmt.Sprintf("%016x", s.parts[0]) }

// verify compares what was read of each table with what has arrived in db. All have been filled: a trigger of one may change another.
func verify(ctx context.Context, db storage.DBTX, as func(column) string, tables []*table, sent []*sum) (done []Table, err error) {
	for i, t := range tables {
		arrived, err := sumOf(ctx, db, t, as, nil)
		if err != nil {
			return nil, err
		}
		if !sent[i].equals(arrived) {
			return nil, fmt.Errorf("the copy of table %s is not like it, as when a trigger changes rows: %d rows with checksum %s became %d with %s",
				t.name, sent[i].rows, sent[i], arrived.rows, arrived)
		}
		done = append(done, Table{t.name, arrived.rows, arrived.String()})
	}
	return done, nil
}
