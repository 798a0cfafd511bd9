package sqldriver

import (
	"cmp"
	"database/sql/driver"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
)

// These limits say how many bytes of a result are buffered before the caller reads them.
const (
	readAheadBytes = 1 << 20
	noByteLimit    = math.MaxInt
)

// rows is the result of a query. It implements driver.Rows.
type rows struct {
	columnTypes
	names []string
	// values holds the buffered rows that Next has not returned yet, as one flat list of column values. bufferedRows is the number of
	// those rows.
	values       []driver.Value
	bufferedRows int
	// source supplies the remaining rows of a large result. It is nil once all rows are buffered.
	source rowSource
	// err is the error that follows the buffered rows.
	err error
	// translateError converts a database error that occurs while further rows are fetched. endStream is called after the underlying
	// result is closed, and returns an error if a shutdown has cut the result short. Both are set for a large result whose rows
	// are fetched on demand outside a transaction. A transaction from BeginTx sets only translateError.
	translateError func(error) error
	endStream      func() error
}

// readRows returns the result that source supplies, with about maxBytes of it buffered. After an error, source is closed.
func readRows(source rowSource, columns columnTypes, maxBytes int) (*rows, error) {
	r := &rows{columnTypes: columns, names: columns.Columns(), source: source}
	if err := r.bufferRows(maxBytes); err != nil {
		return nil, err
	}
	return r, nil
}

// isStreaming reports whether rows remain that are not buffered yet. r may be nil.
func (r *rows) isStreaming() bool { return r != nil && r.source != nil }

// bufferRows reads about maxBytes of further rows into memory. It closes the underlying result after the last row or an error.
func (r *rows) bufferRows(maxBytes int) error {
	for size := 0; size <= maxBytes; r.bufferedRows++ {
		start, end := len(r.values), len(r.values)+len(r.names)
		if end > cap(r.values) {
			r.values = slices.Grow(r.values, 2*len(r.names)) // a result of one row then needs one allocation
		}
		values := r.values[:end]
		if err := r.source.Next(values[start:]); err == io.EOF { //nolint:errorlint // driver.Rows returns io.EOF itself
			return r.Close()
		} else if err != nil {
			return cmp.Or(err, r.Close())
		}
		r.values = values
		for _, v := range values[start:] {
			size += estimateSize(v)
		}
	}
	return nil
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
		r.err = r.bufferRows(readAheadBytes)
	}
	if r.bufferedRows == 0 && r.err != nil && r.translateError != nil {
		return r.translateError(r.err)
	} else if r.bufferedRows == 0 {
		return cmp.Or(r.err, io.EOF)
	}
	r.bufferedRows, r.values = r.bufferedRows-1, r.values[copy(into, r.values):]
	return nil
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
	if err != nil && r.translateError != nil {
		return r.translateError(err)
	}
	return err
}

func (r *rows) Columns() []string { return r.names }

// lockedSource lets [Handle.Stop] close a large result while its caller is reading it.
type lockedSource struct {
	mu     sync.Mutex
	source rowSource // nil once it is closed
}

func (s *lockedSource) Next(into []driver.Value) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.source == nil {
		return io.EOF
	}
	return s.source.Next(into)
}

func (s *lockedSource) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.source != nil {
		err, s.source = s.source.Close(), nil
	}
	return err
}

// newSingleValueRows returns a result with one row and one unnamed column. The column has no type, so the result does not implement
// the driver's optional ColumnType methods.
func newSingleValueRows(value any) driver.Rows {
	return struct{ driver.Rows }{&rows{names: []string{""}, values: []driver.Value{value}, bufferedRows: 1}}
}

// execResult is a copy of the result of an Exec. Unlike the underlying driver's result, it stays valid after the connection is reused.
type execResult struct {
	lastInsertID, rowsAffected int64
	hasID                      bool
	// delayed replaces rowsAffected if the statement was not sent at once.
	delayed *delayedResult
}

var errNoLastInsertID = errors.New("PostgreSQL has no LastInsertId: use INSERT … RETURNING id with QueryRowContext, which works with SQLite too")

func (r execResult) RowsAffected() (int64, error) {
	if r.delayed != nil {
		return r.delayed.rowsAffected()
	}
	return r.rowsAffected, nil
}

func (r execResult) LastInsertId() (int64, error) {
	if !r.hasID {
		return 0, errNoLastInsertID
	}
	return r.lastInsertID, nil
}
