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

// These limits say how many bytes of a result are buffered before the caller reads them.
const (
	readAheadBytes = 1 << 20
	noByteLimit    = math.MaxInt
)

// rows is the result of a query. It implements driver.Rows.
type rows struct {
	types []*sql.ColumnType
	// values holds the buffered rows that Next has not returned yet, as one flat list of column values. bufferedRows is the number of
	// those rows.
	values       []any
	bufferedRows int
	// source supplies the remaining rows of a large result. It is nil once all rows are buffered.
	source *sql.Rows
	// translateError converts a database error that occurs while further rows are fetched. endStream is called after the underlying
	// result is closed, and returns an error if a shutdown has cut the result short. Both are set only for a large result whose rows
	// are fetched on demand.
	translateError func(error) error
	endStream      func() error
}

// readRows reads about maxBytes of source into memory. It closes source, unless it stops at that limit.
func readRows(source *sql.Rows, maxBytes int) (_ *rows, err error) {
	r := &rows{source: source}
	if r.types, err = source.ColumnTypes(); err != nil {
		return nil, errors.Join(err, source.Close())
	}
	return r, r.bufferRows(maxBytes)
}

// bufferRows reads about maxBytes of further rows into memory. It closes the underlying result after the last row or an error.
func (r *rows) bufferRows(maxBytes int) (err error) {
	into := make([]any, len(r.types))
	for size := 0; err == nil && r.source.Next(); {
		r.values = append(r.values, make([]any, len(into))...)
		row := r.values[len(r.values)-len(into):]
		for i := range row {
			into[i] = &row[i]
		}
		err = r.source.Scan(into...)
		for _, v := range row {
			size += estimateSize(v)
		}
		if r.bufferedRows++; err == nil && size > maxBytes {
			return nil
		}
	}
	err = cmp.Or(err, r.source.Err())
	return cmp.Or(err, r.Close())
}

// estimateSize returns roughly how many bytes of memory a value takes.
func estimateSize(value any) int {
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
	if r.bufferedRows == 0 && r.source != nil {
		r.values = nil
		if err := r.bufferRows(readAheadBytes); err != nil {
			return r.translateError(err)
		}
	}
	if r.bufferedRows == 0 {
		return io.EOF
	}
	for i := range into {
		into[i] = r.values[i]
	}
	r.bufferedRows, r.values = r.bufferedRows-1, r.values[len(into):]
	return nil
}

// equal reports whether two completely buffered results have the same rows.
func (r *rows) equal(other *rows) bool {
	return r.bufferedRows == other.bufferedRows && reflect.DeepEqual(r.values, other.values)
}

// Close discards the rows that are not buffered yet.
func (r *rows) Close() error {
	if r.source == nil {
		return nil
	}
	err := r.source.Close()
	if r.source = nil; r.endStream != nil {
		err = cmp.Or(r.endStream(), err)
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

// newSingleValueRows returns a result with one row and one unnamed column. The column has no type, so the result does not implement
// the driver's optional ColumnType methods.
func newSingleValueRows(value any) driver.Rows {
	return struct{ driver.Rows }{&rows{types: []*sql.ColumnType{{}}, values: []any{value}, bufferedRows: 1}}
}

// execResult is a copy of the result of an Exec. Unlike the underlying driver's result, it stays valid after the connection is reused.
type execResult struct {
	lastInsertID, rowsAffected int64
	hasID                      bool
}

var errNoLastInsertID = errors.New("PostgreSQL has no LastInsertId: use INSERT … RETURNING id with QueryRowContext, which works with SQLite too")

func copyExecResult(from sql.Result) (execResult, error) {
	id, idErr := from.LastInsertId()
	changed, err := from.RowsAffected()
	return execResult{id, changed, idErr == nil}, err
}

func (r execResult) RowsAffected() (int64, error) { return r.rowsAffected, nil }

func (r execResult) LastInsertId() (int64, error) {
	if !r.hasID {
		return 0, errNoLastInsertID
	}
	return r.lastInsertID, nil
}
