package flow

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"io/fs"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/modules/storage"
	"holon/transport/runtime/calls/callctx"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

const (
	columns  = `key, flow, version, status, since, expires, problem, data`
	isActive = `status IN ('running', 'waiting', 'undoing')`
)

// errChanged means that a row is no longer the one that an execution has read.
var errChanged = errors.New("the run has changed")

// table reads and writes the rows of runs. A statement joins the transaction of its context.
type table struct {
	db  *moduledb.DB
	sql *sql.DB
	// own turns a statement with table names in braces into one of holon's own.
	own    func(string) string
	now    func() time.Time
	origin *origin
	pages  pageReader

	selectSQL, lockSQL, insertSQL, updateSQL, insertPageSQL string
}

func newTable(db *moduledb.DB, now func() time.Time) *table {
	migrations, _ := fs.Sub(migrationFiles, "migrations") // Sub fails only for an invalid name
	db.Attach(Tables().Migrations, migrations)
	t := &table{db: db, sql: moduledb.SQL(db), own: db.Unopened(db.Module()).OwnStatement, now: now}
	t.origin = newOrigin(db, t.sql, t.own)
	t.pages = newPageReader(t.sql, t.own)
	t.selectSQL = t.own(`SELECT ` + columns + `, ` + t.origin.restoredAtSQL + `, ` + t.origin.serverSQL + `
		FROM {holon_flow_runs} WHERE key = $1 AND flow = $2`)
	t.lockSQL = t.own(`UPDATE {holon_flow_runs} SET version = version WHERE key = $1 AND flow = $2 RETURNING ` + columns)
	t.insertSQL = t.own(`INSERT INTO {holon_flow_runs} (` + columns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING`)
	t.updateSQL = t.own(`UPDATE {holon_flow_runs} SET version = version + 1, status = $4, since = $5, expires = $6, problem = $7, data = $8
		WHERE key = $1 AND flow = $2 AND version = $3 AND $9 IN ('', ` + t.origin.serverSQL + `)`)
	// A run that is started again or taken over replaces its earlier pages.
	t.insertPageSQL = t.own(`INSERT INTO {holon_flow_runs_pages} (key, flow, number, data) VALUES ($1, $2, $3, $4)
		ON CONFLICT (key, flow, number) DO UPDATE SET data = excluded.data`)
	return t
}

// transact runs fn in the transaction of ctx, or else in a new one, which other runs may share. fn must not call the module's code.
func (t *table) transact(ctx context.Context, fn func(context.Context) error) error {
	if callctx.InTransaction(ctx) {
		return fn(ctx)
	}
	return storage.Transact(writeflag.MayShareCommit.Set(ctx), t.sql, fn)
}

// get returns a row, or sql.ErrNoRows. restoredAt is the Unix time at which the last restore was noticed, or 0. It is negative if
// parkIfRestored has yet to see this database, or this process of its server.
func (t *table) get(ctx context.Context, flow, key string) (r *record, restoredAt int64, err error) {
	var server string
	r, err = t.scanRecord(t.sql.QueryRowContext(ctx, t.selectSQL, key, flow, t.db.StoreID()).Scan, &restoredAt, &server)
	r.server = server
	if !t.origin.hasChecked(server) {
		restoredAt = -1
	}
	return r, restoredAt, err
}

// lock returns a row, or sql.ErrNoRows. Nobody else can change the row until the transaction ends, at any isolation level.
func (t *table) lock(ctx context.Context, flow, key string) (*record, error) {
	return t.scanRecord(t.sql.QueryRowContext(ctx, t.lockSQL, key, flow).Scan)
}

// insert adds a row, unless its run has one.
func (t *table) insert(ctx context.Context, r *record) (isNew bool, err error) {
	values, err := columnValues(r)
	if err != nil {
		return false, err
	}
	n, err := rowsAffected(t.sql.ExecContext(ctx, t.insertSQL, values...))
	return n > 0, err
}

// update saves a row under its next version, with the result of nextPage. The transaction fails with errChanged if the stored version is not
// that of r, or if r was read from another process of the server.
func (t *table) update(ctx context.Context, r *record, page []byte) error {
	values, err := columnValues(r)
	if err != nil {
		return err
	}
	err = storage.ExecOne(ctx, t.sql, errChanged, t.updateSQL, append(values, r.server)...)
	if err != nil || page == nil {
		return err
	}
	return storage.ExecOne(ctx, t.sql, errChanged, t.insertPageSQL, r.key, r.flow, r.Paged.Count, string(page))
}

// find returns the rows that meet an SQL condition.
func (t *table) find(ctx context.Context, condition string, args ...any) (found []*record, err error) {
	add := func(r *record) { found = append(found, r) }
	err = t.forEachRecord(ctx, t.sql, add, t.own(`SELECT `+columns+` FROM {holon_flow_runs} WHERE `+condition), args...)
	return found, err
}

// expiredRuns selects the rows that have expired from the time $2 on, and by the time $1.
const expiredRuns = `FROM {holon_flow_runs} WHERE expires > 0 AND expires BETWEEN $2 AND $1`

// survey counts the parked runs, and reports whether any row has expired from the Unix microsecond from on. It fails with errChanged if
// parkIfRestored has yet to see this process of the server.
func (t *table) survey(ctx context.Context, from int64, now time.Time) (parked int64, hasExpired bool, err error) {
	query := t.own(`SELECT count(*), EXISTS (SELECT 1 ` + expiredRuns + `), ` + t.origin.serverSQL + ` FROM {holon_flow_runs} WHERE status = 'parked'`)
	var server string
	err = t.sql.QueryRowContext(ctx, query, now.UnixMicro(), from).Scan(&parked, &hasExpired, &server)
	if err == nil && !t.origin.hasChecked(server) {
		err = errChanged
	}
	return parked, hasExpired, err
}

// deleteExpired deletes the first limit rows that have expired from the Unix microsecond from on. It returns when the last of them expired.
func (t *table) deleteExpired(ctx context.Context, from int64, now time.Time, limit int) (last int64, err error) {
	statement := t.own(`DELETE ` + expiredRuns + ` AND (key, flow) IN (SELECT key, flow ` + expiredRuns + ` ORDER BY expires LIMIT $3) RETURNING expires`)
	last = from
	err = forEachRow(write.MarkFreeing(ctx), t.sql, func(scan scanFunc) error {
		var expires int64
		err := scan(&expires)
		last = max(last, expires)
		return err
	}, statement, now.UnixMicro(), from, limit)
	return last, err
}

// parkOpenRuns parks all open runs with a problem, and returns their number.
func (t *table) parkOpenRuns(ctx context.Context, now time.Time, problem string) (int64, error) {
	statement := t.own(`UPDATE {holon_flow_runs} SET version = version + 1, status = 'parked', since = $1,
		problem = $2 WHERE status = 'parked' OR ` + isActive)
	return rowsAffected(t.sql.ExecContext(ctx, statement, now.UnixMicro(), problem))
}

func columnValues(r *record) ([]any, error) {
	data, err := encodeRow(r)
	return []any{r.key, r.flow, r.version, string(r.status), r.since, r.expires, r.problem, string(data)}, err
}

type scanFunc = func(targets ...any) error

func (t *table) scanRecord(scan scanFunc, more ...any) (*record, error) {
	r := new(record)
	var data []byte
	targets := []any{&r.key, &r.flow, &r.version, &r.status, &r.since, &r.expires, &r.problem, &data}
	if err := scan(append(targets, more...)...); err != nil {
		return r, err
	}
	return r, decodeRow(data, r, t.now())
}

// forEachRecord calls fn for each result of a query that selects all columns.
func (t *table) forEachRecord(ctx context.Context, db sqlconn.DBTX, fn func(*record), query string, args ...any) error {
	visit := func(scan scanFunc) error {
		r, err := t.scanRecord(scan)
		if err == nil {
			fn(r)
		}
		return err
	}
	return forEachRow(ctx, db, visit, query, args...)
}

func forEachRow(ctx context.Context, db sqlconn.DBTX, fn func(scanFunc) error, query string, args ...any) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := fn(rows.Scan); err != nil {
			return err
		}
	}
	return rows.Err()
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
