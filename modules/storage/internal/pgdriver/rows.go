package pgdriver

import (
	"bytes"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// readAhead is how many bytes of a result are read before its caller asks for them. A smaller result gives its connection back at once.
const readAhead = 1 << 20

// rows is the result of a query.
type rows struct {
	session *Session
	fields  []pgconn.FieldDescription
	// values are those of the n rows that were read and not yet asked for, and size is how many bytes were read since there were none.
	values  []driver.Value
	n, size int
	closed  bool
	err     error
}

func (r *rows) begin(fields []pgconn.FieldDescription) { r.fields = slices.Clone(fields) }

// add keeps a row, and reports whether enough has been read ahead.
func (r *rows) add(row [][]byte) (enough bool) {
	if r.closed || r.err != nil {
		return false
	}
	for i, raw := range row {
		value, err := r.decode(&r.fields[i], raw)
		if err != nil {
			r.err = fmt.Errorf("read column %s: %w", r.fields[i].Name, err)
			return false
		}
		r.values, r.size = append(r.values, value), r.size+len(raw)+16
	}
	r.n++
	return r.size > readAhead
}

func (r *rows) decode(f *pgconn.FieldDescription, raw []byte) (driver.Value, error) {
	switch oid := f.DataTypeOID; {
	case raw == nil:
		return nil, nil
	case f.Format == pgtype.TextFormatCode && (oid == pgtype.JSONOID || oid == pgtype.JSONBOID || oid == pgtype.XMLOID):
		return bytes.Clone(raw), nil
	case f.Format == pgtype.TextFormatCode:
		return string(raw), nil
	case oid == pgtype.Int8OID && len(raw) == 8:
		return int64(binary.BigEndian.Uint64(raw)), nil
	}
	t, known := r.session.types.TypeForOID(f.DataTypeOID)
	if !known {
		return nil, fmt.Errorf("its type %d is unknown", f.DataTypeOID)
	}
	value, err := t.Codec.DecodeDatabaseSQLValue(r.session.types, f.DataTypeOID, f.Format, raw)
	if at, is := value.(time.Time); is && r.session.role.UTC {
		return at.UTC(), err
	}
	return value, err
}

// Next returns the next row, or io.EOF.
func (r *rows) Next(into []driver.Value) error {
	if r.n == 0 {
		r.values, r.size = nil, 0
		r.session.resume(r, true)
	}
	if r.n == 0 {
		if r.err != nil {
			return r.err
		}
		return io.EOF
	}
	r.n, r.values = r.n-1, r.values[copy(into, r.values[:len(r.fields)]):]
	return nil
}

// Close drops what is left.
func (r *rows) Close() error {
	r.closed = true
	r.session.resume(r, false)
	return r.err
}
