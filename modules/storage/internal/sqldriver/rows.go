package sqldriver

import (
	"cmp"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"math"
	"reflect"
)

// How many bytes of a result are read before the caller asks for them.
const (
	readAhead = 1 << 20
	whole     = math.MaxInt
)

// rows is the result of a query.
type rows struct {
	types []*sql.ColumnType
	// values are those of the n rows that were read and not yet asked for.
	values []any
	n      int
	// rest has the further rows of a large result, and is nil when all were read.
	rest *sql.Rows
	// A stream has explain, which gives the errors of rest their meaning, and done. That is called when rest is closed, and returns an
	// error if the stream was cut short.
	explain func(error) error
	done    func() error
}

// readRows reads about limit bytes of a result. It closes the result unless more is left.
func readRows(from *sql.Rows, limit int) (_ *rows, err error) {
	r := &rows{rest: from}
	if r.types, err = from.ColumnTypes(); err != nil {
		return nil, errors.Join(err, from.Close())
	}
	return r, r.fill(limit)
}

// fill reads about limit more bytes.
func (r *rows) fill(limit int) (err error) {
	into := make([]any, len(r.types))
	for size := 0; err == nil && r.rest.Next(); {
		r.values = append(r.values, make([]any, len(into))...)
		row := r.values[len(r.values)-len(into):]
		for i := range row {
			into[i] = &row[i]
		}
		err = r.rest.Scan(into...)
		for _, v := range row {
			size += sizeOf(v)
		}
		if r.n++; err == nil && size > limit {
			return nil
		}
	}
	err = cmp.Or(err, r.rest.Err())
	return cmp.Or(err, r.Close())
}

func sizeOf(value any) int {
	const overhead = 32
	switch v := value.(type) {
	case string:
		return overhead + len(v)
	case []byte:
		return overhead + len(v)
	}
	return overhead
}

// Next returns the next row, or io.EOF.
func (r *rows) Next(into []driver.Value) error {
	if r.n == 0 && r.rest != nil {
		r.values = nil
		if err := r.fill(readAhead); err != nil {
			return r.explain(err)
		}
	}
	if r.n == 0 {
		return io.EOF
	}
	for i := range into {
		into[i] = r.values[i]
	}
	r.n, r.values = r.n-1, r.values[len(into):]
	return nil
}

// equal reports whether two results that were read whole have the same rows.
func (r *rows) equal(other *rows) bool {
	return r.n == other.n && reflect.DeepEqual(r.values, other.values)
}

// Close drops what was not read.
func (r *rows) Close() error {
	if r.rest == nil {
		return nil
	}
	err := r.rest.Close()
	if r.rest = nil; r.done != nil {
		err = cmp.Or(r.done(), err)
	}
	return err
}

func (r *rows) Columns() []string {
	names := make([]string, len(r.types))
	for i, t := range r.types {
		names[i] = t.Name()
	}
	return names
}

func (r *rows) ColumnTypeDatabaseTypeName(i int) string             { return r.types[i].DatabaseTypeName() }
func (r *rows) ColumnTypeScanType(i int) reflect.Type               { return r.types[i].ScanType() }
func (r *rows) ColumnTypeLength(i int) (int64, bool)                { return r.types[i].Length() }
func (r *rows) ColumnTypeNullable(i int) (nullable, ok bool)        { return r.types[i].Nullable() }
func (r *rows) ColumnTypePrecisionScale(i int) (int64, int64, bool) { return r.types[i].DecimalSize() }

// singleValue returns a result with one row and one unnamed column. The wrapper hides the methods for column types, which it lacks.
func singleValue(value any) driver.Rows {
	return struct{ driver.Rows }{&rows{types: []*sql.ColumnType{{}}, values: []any{value}, n: 1}}
}

// result is that of a statement without rows. Unlike the database's own, it can be used after its connection has gone on to other work.
type result struct {
	id, changed int64
	hasID       bool
}

var errNoID = errors.New("PostgreSQL has no LastInsertId: use INSERT … RETURNING id with QueryRowContext, which works with SQLite too")

func readResult(from sql.Result) (result, error) {
	id, noID := from.LastInsertId()
	changed, err := from.RowsAffected()
	return result{id, changed, noID == nil}, err
}

func (r result) RowsAffected() (int64, error) { return r.changed, nil }

func (r result) LastInsertId() (int64, error) {
	if !r.hasID {
		return 0, errNoID
	}
	return r.id, nil
}
