package pgdriver

import (
	"bytes"
	"cmp"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// readAheadBytes is how much of a result is buffered before the caller reads it. A smaller result releases its connection at once.
const readAheadBytes = 1 << 20

// rows is the result of a query. It implements driver.Rows.
type rows struct {
	session *Session
	fields  []pgconn.FieldDescription
	// values holds the buffered rows that Next has not returned yet, as one flat list of column values. bufferedRows is the number of
	// those rows. bufferedBytes estimates how much was read since the buffer was last empty.
	values                      []driver.Value
	bufferedRows, bufferedBytes int
	closed                      bool
	err                         error
	// mustFitBuffer makes a large result fail. A batch of reads cannot stream it.
	mustFitBuffer bool
}

func (r *rows) setFields(fields []pgconn.FieldDescription) { r.fields = slices.Clone(fields) }

// addRow decodes a row into the buffer, and reports whether the buffer is full.
func (r *rows) addRow(row [][]byte) (bufferFull bool) {
	if r.closed || r.err != nil {
		return false
	}
	r.values = slices.Grow(r.values, len(row))
	for i, raw := range row {
		value, err := r.decode(&r.fields[i], raw)
		if err != nil {
			r.err = fmt.Errorf("read column %s: %w", r.fields[i].Name, err)
			return false
		}
		r.values, r.bufferedBytes = append(r.values, value), r.bufferedBytes+len(raw)+16
	}
	r.bufferedRows++
	if r.mustFitBuffer && r.bufferedBytes > readAheadBytes {
		r.err = io.ErrShortBuffer
	}
	return r.bufferedBytes > readAheadBytes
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
	if at, isTime := value.(time.Time); isTime && r.session.sessionConfig.UTC {
		return at.UTC(), err
	}
	return value, err
}

// Next returns the next row, or io.EOF.
func (r *rows) Next(into []driver.Value) error {
	if r.bufferedRows == 0 {
		r.values, r.bufferedBytes = nil, 0
		r.session.readMoreRows(r, true)
	}
	if r.bufferedRows == 0 {
		return cmp.Or(r.err, io.EOF)
	}
	r.bufferedRows, r.values = r.bufferedRows-1, r.values[copy(into, r.values[:len(r.fields)]):]
	return nil
}

// Close reads and discards the remaining rows, which frees the connection.
func (r *rows) Close() error {
	r.closed = true
	r.session.readMoreRows(r, false)
	return r.err
}

// binaryTypes lists the types that are read in binary format, because database/sql has Go values for them. It maps each to its
// ColumnTypeScanType. All other types are read as text.
var binaryTypes = map[uint32]reflect.Type{
	pgtype.BoolOID: reflect.TypeFor[bool](), pgtype.ByteaOID: reflect.TypeFor[[]byte](),
	pgtype.Int2OID: reflect.TypeFor[int16](), pgtype.Int4OID: reflect.TypeFor[int32](), pgtype.Int8OID: reflect.TypeFor[int64](),
	pgtype.OIDOID: reflect.TypeFor[string](), pgtype.XIDOID: reflect.TypeFor[string](), pgtype.CIDOID: reflect.TypeFor[string](),
	pgtype.Float4OID: reflect.TypeFor[float32](), pgtype.Float8OID: reflect.TypeFor[float64](),
	pgtype.DateOID: reflect.TypeFor[time.Time](), pgtype.TimestampOID: reflect.TypeFor[time.Time](), pgtype.TimestamptzOID: reflect.TypeFor[time.Time](),
}

func resultFormat(oid uint32) int16 {
	if binaryTypes[oid] != nil {
		return pgtype.BinaryFormatCode
	}
	return pgtype.TextFormatCode
}

// Columns returns the column names.
func (r *rows) Columns() []string {
	names := make([]string, len(r.fields))
	for i, f := range r.fields {
		names[i] = f.Name
	}
	return names
}

// ColumnTypeDatabaseTypeName returns the name of a column's type, or its OID if the name is unknown.
func (r *rows) ColumnTypeDatabaseTypeName(i int) string {
	if t, known := r.session.types.TypeForOID(r.fields[i].DataTypeOID); known {
		return strings.ToUpper(t.Name)
	}
	return strconv.FormatUint(uint64(r.fields[i].DataTypeOID), 10)
}

// ColumnTypeScanType returns a Go type that the column can be scanned into.
func (r *rows) ColumnTypeScanType(i int) reflect.Type {
	switch oid := r.fields[i].DataTypeOID; {
	case binaryTypes[oid] != nil:
		return binaryTypes[oid]
	case oid == pgtype.NumericOID:
		return reflect.TypeFor[float64]()
	}
	return reflect.TypeFor[string]()
}

// typeModifierOffset must be subtracted from a column's type modifier to get its declared size. For example, PostgreSQL reports 14 for
// varchar(10).
const typeModifierOffset = 4

// ColumnTypeLength returns the maximum length of a text or bytea column.
func (r *rows) ColumnTypeLength(i int) (length int64, ok bool) {
	switch f := r.fields[i]; {
	case f.DataTypeOID != pgtype.TextOID && f.DataTypeOID != pgtype.ByteaOID && f.DataTypeOID != pgtype.VarcharOID && f.DataTypeOID != pgtype.BPCharOID:
		return 0, false
	case f.TypeModifier < 0:
		return math.MaxInt64, true
	default:
		return int64(f.TypeModifier - typeModifierOffset), true
	}
}

// ColumnTypeNullable reports that the server does not say whether a column can be NULL.
func (*rows) ColumnTypeNullable(int) (nullable, ok bool) { return false, false }

// ColumnTypePrecisionScale returns the precision and scale of a numeric column. For a time or an interval, scale is the number of
// fractional digits of the seconds.
func (r *rows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	const defaultDigits, low16Bits = 6, 1<<16 - 1
	modifier := int64(r.fields[i].TypeModifier)
	switch r.fields[i].DataTypeOID {
	case pgtype.NumericOID:
		if modifier >= typeModifierOffset {
			return (modifier - typeModifierOffset) >> 16, (modifier - typeModifierOffset) & low16Bits, true
		}
	case pgtype.TimestampOID, pgtype.TimestamptzOID, pgtype.TimeOID, pgtype.TimetzOID, pgtype.IntervalOID:
		return 0, min(modifier&low16Bits, defaultDigits), true
	}
	return 0, 0, false
}
