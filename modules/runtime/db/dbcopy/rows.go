package dbcopy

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

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/tenancy"
)

// tableReader reads all rows of a table from either engine, converts them, and computes their checksum. It implements
// pgx.CopyFromSource.
type tableReader struct {
	table *table
	rows  *sql.Rows
	// row holds the normalized values of the current row, and scanTargets points to its elements.
	row         []any
	scanTargets []any
	// sourceIndex is the position in row of the value from which the table's derived column is computed. It is set only for a copy to
	// PostgreSQL.
	sourceIndex int
	// convert converts each value for the destination database. It is nil if the rows are read only for their checksum.
	convert valueConverter
	// converted holds the values of the current row, converted for the destination.
	converted []any
	// rowCount counts all rows that have been read, including the invalid ones.
	rowCount int64
	invalid  []invalidValues
	sum      checksum
	err      error
}

// valueConverter converts a normalized value for the destination, or returns why the destination cannot store it.
type valueConverter func(column, any) (any, error)

// invalidValues counts the values of a column that cannot be copied. reason describes the first of them.
type invalidValues struct {
	reason string
	rows   int64
}

// newTableReader starts to read a table. selectExpr is sqliteSelectExpr or postgresSelectExpr, whichever matches db.
func newTableReader(ctx context.Context, db sqlconn.DBTX, t *table, selectExpr func(column) string, convert valueConverter) (*tableReader, error) {
	columns := make([]string, len(t.columns))
	n := len(t.columns)
	r := &tableReader{table: t, row: make([]any, n), scanTargets: make([]any, n), converted: make([]any, n), invalid: make([]invalidValues, n), convert: convert}
	for i, c := range t.columns {
		columns[i], r.scanTargets[i] = selectExpr(c), &r.row[i]
	}
	rows, err := db.QueryContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+quoteName(t.name)) //nolint:rowserrcheck // tableReader.Err checks it
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", t.name, err)
	}
	r.rows = rows
	return r, nil
}

// sqliteSelectExpr returns the SQL expression that selects a column from SQLite. The unary plus hides the column's declared type from the
// driver, which then returns the value as it is stored.
func sqliteSelectExpr(c column) string { return "+" + quoteName(c.name) }

// postgresSelectExpr returns the SQL expression that selects a column from PostgreSQL.
func postgresSelectExpr(c column) string { return quoteName(c.name) + postgresCasts[c.kind] }

// postgresCasts holds the cast with which a kind of column is selected from PostgreSQL. The other kinds need none.
var postgresCasts = map[columnKind]string{kindText: "::text", kindDecimal: "::text", kindJSONB: "::text", kindInteger: "::int8", kindFloat: "::float8"}

// Next advances to the next row that can be copied. It skips invalid rows instead of stopping, so that Err can name every column with
// invalid values.
func (r *tableReader) Next() bool {
	for r.err == nil && r.rows.Next() {
		r.rowCount++
		if r.err = r.rows.Scan(r.scanTargets...); r.err == nil && r.convertRow() {
			r.sum.add(r.row)
			return true
		}
	}
	return false
}

// convertRow normalizes and converts the current row, and reports whether all its values can be copied.
func (r *tableReader) convertRow() (copyable bool) {
	copyable = true
	for i, c := range r.table.columns {
		v, err := c.normalize(r.row[i])
		if text, isText := v.(string); isText {
			v = r.table.repairText(c, text)
		}
		if err == nil {
			r.row[i] = v
		}
		if err == nil && r.convert != nil {
			r.converted[i], err = r.convert(c, v)
		}
		if err == nil {
			continue
		}
		copyable = false
		if r.invalid[i].rows++; r.invalid[i].rows == 1 {
			r.invalid[i].reason = fmt.Sprintf("column %s of %s %v", c.name, r.describeRow(), err)
		}
	}
	return copyable
}

// repairText returns a form that PostgreSQL accepts, for a text that an earlier release has stored in one of holon's own columns.
func (t *table) repairText(c column, text string) string {
	switch {
	case c.name == t.declared.ErrorColumn:
		return sanitizeText(text)
	case slices.Contains(t.declared.KeyColumns, c.name):
		return tenancy.Repair(text)
	default:
		return text
	}
}

// describeRow identifies the current row for an error message, by its primary key or else by its position.
func (r *tableReader) describeRow() string {
	var keys []string
	for i, c := range r.table.columns {
		if !c.isKey || r.row[i] == nil {
			continue
		}
		if text, ok := r.row[i].(fmt.Stringer); ok {
			keys = append(keys, c.name+" = "+text.String())
		} else {
			keys = append(keys, fmt.Sprintf("%s = %#v", c.name, r.row[i]))
		}
	}
	if len(keys) == 0 {
		return fmt.Sprint("row number ", r.rowCount)
	}
	return "the row with " + strings.Join(keys, " and ")
}

// Values returns the converted values of the current row, followed by the value of the table's derived column if it has one.
func (r *tableReader) Values() ([]any, error) {
	derived := r.table.declared.Derived
	if derived == nil {
		return r.converted, nil
	}
	source, _ := r.row[r.sourceIndex].(string)
	return append(slices.Clip(r.converted), derived.Compute(source)), nil
}

// Err returns the error that stopped the reader, or else an *IncompatibleError for each column with invalid values.
func (r *tableReader) Err() error {
	if err := cmp.Or(r.err, r.rows.Err()); err != nil {
		return fmt.Errorf("read table %s: %w", r.table.name, err)
	}
	var errs []error
	for _, invalid := range r.invalid {
		if invalid.rows > 1 {
			invalid.reason += fmt.Sprintf(" (%d rows in all)", invalid.rows)
		}
		if invalid.rows > 0 {
			errs = append(errs, r.table.incompatibleError(invalid.reason))
		}
	}
	return errors.Join(errs...)
}

func (r *tableReader) close() error { return errors.Join(r.Err(), r.rows.Close()) }

// checksumTable reads a whole table and returns its checksum. If convert is not nil, it also checks that each value can be converted.
func checksumTable(ctx context.Context, db sqlconn.DBTX, t *table, selectExpr func(column) string, convert valueConverter) (*checksum, error) {
	r, err := newTableReader(ctx, db, t, selectExpr, convert)
	if err != nil {
		return nil, err
	}
	for r.Next() {
	}
	return &r.sum, r.close()
}

// copyTableToPostgres copies the rows of a table from SQLite to PostgreSQL, and returns their checksum.
func copyTableToPostgres(ctx context.Context, file sqlconn.DBTX, server *sql.Conn, t *table) (*checksum, error) {
	r, err := newTableReader(ctx, file, t, sqliteSelectExpr, convertForPostgres)
	if err != nil {
		return nil, err
	}
	var columns []string
	for _, c := range t.columns {
		columns = append(columns, c.name)
	}
	if derived := t.declared.Derived; derived != nil {
		columns = append(columns, derived.Name)
		r.sourceIndex = slices.Index(columns, derived.From)
	}
	if err := postgres.CopyInto(ctx, server, t.name, columns, r); err != nil && r.Err() == nil { // the reader's own error is returned below
		return nil, errors.Join(fmt.Errorf("fill table %s: %w", t.name, err), r.rows.Close())
	}
	return &r.sum, r.close()
}

// rowsPerInsert is how many rows one statement inserts into SQLite.
const rowsPerInsert = 32

// copyTableToSQLite copies the rows of a table from PostgreSQL to SQLite, and returns their checksum.
func copyTableToSQLite(ctx context.Context, server, file sqlconn.DBTX, t *table) (_ *checksum, err error) {
	if _, err := file.ExecContext(ctx, "DELETE FROM "+quoteName(t.name)); err != nil { // migrations may have inserted rows
		return nil, fmt.Errorf("empty table %s: %w", t.name, err)
	}
	row := "(" + strings.TrimSuffix(strings.Repeat("?, ", len(t.columns)), ", ") + ")"
	insertOne := "INSERT INTO " + quoteName(t.name) + " (" + strings.Join(t.quotedColumns(), ", ") + ") VALUES " + row
	insertBatch, err := file.PrepareContext(ctx, insertOne+strings.Repeat(", "+row, rowsPerInsert-1))
	if err != nil {
		return nil, fmt.Errorf("fill table %s: %w", t.name, err)
	}
	defer func() { err = errors.Join(err, insertBatch.Close()) }()
	r, err := newTableReader(ctx, server, t, postgresSelectExpr, convertForSQLite)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.close()) }()
	n := len(t.columns)
	batch := make([]any, 0, rowsPerInsert*n)
	for r.Next() {
		if batch = append(batch, r.converted...); len(batch) < cap(batch) {
			continue
		}
		if _, err := insertBatch.ExecContext(ctx, batch...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
		batch = batch[:0]
	}
	for remaining := range slices.Chunk(batch, n) {
		if _, err := file.ExecContext(ctx, insertOne, remaining...); err != nil {
			return nil, fmt.Errorf("fill table %s: %w", t.name, err)
		}
	}
	return &r.sum, nil
}

// checksum is a fingerprint of a table's rows. It adds up the SHA-256 hashes of the rows, so their order does not matter.
type checksum struct {
	rows   int64
	parts  [4]uint64
	buffer []byte
}

// add adds a row to the checksum. The values must come from column.normalize.
func (s *checksum) add(row []any) {
	b := s.buffer[:0]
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
			b = appendWithLength(b, 4, v)
		case []byte:
			b = appendWithLength(b, 5, v)
		case time.Time:
			b = binary.BigEndian.AppendUint64(append(b, 6), uint64(v.UnixMicro()))
		case portable.Decimal:
			b = appendWithLength(b, 7, v.CanonicalText())
		case jsonDocument:
			b = appendWithLength(b, 8, v.canonical)
		}
	}
	s.buffer = b
	hash := sha256.Sum256(b)
	for i := range s.parts {
		s.parts[i] += binary.BigEndian.Uint64(hash[8*i:])
	}
	s.rows++
}

func appendWithLength[T string | []byte](b []byte, tag byte, v T) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, tag), uint64(len(v))), v...)
}

// equals reports whether both checksums cover the same rows.
func (s *checksum) equals(o *checksum) bool { return s.rows == o.rows && s.parts == o.parts }

// String returns a short form of the checksum for display.
func (s *checksum) String() string { return fmt.Sprintf("%016x", s.parts[0]) }

// verifyTables reads the copied tables from db, and compares them with the checksums of the source. Call it after all tables have been
// filled, because a trigger on one table may change another.
func verifyTables(ctx context.Context, db sqlconn.DBTX, selectExpr func(column) string, tables []*table, sourceSums []*checksum) (copied []Table, err error) {
	for i, t := range tables {
		targetSum, err := checksumTable(ctx, db, t, selectExpr, nil)
		if err != nil {
			return nil, err
		}
		if !sourceSums[i].equals(targetSum) {
			return nil, fmt.Errorf("the copy of table %s differs from the original, perhaps because a trigger changes rows: %d rows with checksum %s became %d with %s",
				t.name, sourceSums[i].rows, sourceSums[i], targetSum.rows, targetSum)
		}
		copied = append(copied, Table{t.name, targetSum.rows, targetSum.String()})
	}
	return copied, nil
}
