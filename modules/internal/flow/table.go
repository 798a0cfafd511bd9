package flow

import (
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"time"

	"holon/modules/internal/writeflag"
	"holon/modules/storage"
	"holon/transport/contract"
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
	db  *storage.DB
	sql *sql.DB
	// own turns a statement with table names in braces into one of holon's own.
	own func(string) string
	// rowID is an SQL expression that changes when pg_restore brings the module's data back: the table and the transaction of a row that is
	// never updated. It is empty on SQLite, where a restore changes the store's ID instead.
	rowID string

	selectSQL, lockSQL, insertSQL, updateSQL string
}

func newTable(db *storage.DB) *table {
	migrations, _ := fs.Sub(migrationFiles, "migrations") // Sub fails only for an invalid name
	db.Attach(Tables().Migrations, migrations)
	t := &table{db: db, sql: storage.SQL(db), own: db.Unopened(db.Module()).OwnStatement, rowID: `''`}
	if db.Shared() {
		t.rowID = `(SELECT tableoid::text || '/' || xmin::text FROM {holon_flows_version} ORDER BY id LIMIT 1)`
	}
	t.selectSQL = t.own(`SELECT ` + columns + `, coalesce((SELECT restored_at FROM {holon_flow_origin} WHERE one = 1 AND store_id = $3 AND row_id = ` + t.rowID + `), -1)
		FROM {holon_flow_runs} WHERE key = $1 AND flow = $2`)
	t.lockSQL = t.own(`UPDATE {holon_flow_runs} SET version = version WHERE key = $1 AND flow = $2 RETURNING ` + columns)
	t.insertSQL = t.own(`INSERT INTO {holon_flow_runs} (` + columns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING`)
	t.updateSQL = t.own(`UPDATE {holon_flow_runs} SET version = version + 1, status = $4, since = $5, expires = $6, problem = $7, data = $8
		WHERE key = $1 AND flow = $2 AND version = $3`)
	return t
}

// transact runs fn in the transaction of ctx, or else in a new one, which other runs may share. fn must not call the module's code.
func (t *table) transact(ctx context.Context, fn func(context.Context) error) error {
	if contract.InTransaction(ctx) {
		return fn(ctx)
	}
	return storage.Transact(writeflag.MayShareCommit.Set(ctx), t.sql, fn)
}

// get returns a row, or sql.ErrNoRows. restoredAt is the Unix time at which the last restore was noticed, or 0. It is negative if
// parkIfRestored has yet to see this database.
func (t *table) get(ctx context.Context, flow, key string) (r *record, restoredAt int64, err error) {
	r, err = scanRecord(t.sql.QueryRowContext(ctx, t.selectSQL, key, flow, t.db.StoreID()).Scan, &restoredAt)
	return r, restoredAt, err
}

// lock returns a row, or sql.ErrNoRows. Nobody else can change the row until the transaction ends, at any isolation level.
func (t *table) lock(ctx context.Context, flow, key string) (*record, error) {
	return scanRecord(t.sql.QueryRowContext(ctx, t.lockSQL, key, flow).Scan)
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

// update saves a row under its next version. The transaction fails with errChanged if the stored version is not that of r.
func (t *table) update(ctx context.Context, r *record) error {
	values, err := columnValues(r)
	if err != nil {
		return err
	}
	return storage.ExecOne(ctx, t.sql, errChanged, t.updateSQL, values...)
}

// expiredRuns selects the rows that have expired by the time $1.
const expiredRuns = `FROM {holon_flow_runs} WHERE expires > 0 AND expires <= $1`

// survey counts the parked runs, and reports whether any row has expired.
func (t *table) survey(ctx context.Context, now time.Time) (parked int64, hasExpired bool, err error) {
	query := t.own(`SELECT count(*), EXISTS (SELECT 1 ` + expiredRuns + `) FROM {holon_flow_runs} WHERE status = 'parked'`)
	err = t.sql.QueryRowContext(ctx, query, now.UnixMicro()).Scan(&parked, &hasExpired)
	return parked, hasExpired, err
}

// deleteExpired deletes up to limit expired rows.
func (t *table) deleteExpired(ctx context.Context, now time.Time, limit int) error {
	statement := t.own(`DELETE ` + expiredRuns + ` AND (key, flow) IN (SELECT key, flow ` + expiredRuns + ` LIMIT $2)`)
	_, err := t.sql.ExecContext(storage.Freeing(ctx), statement, now.UnixMicro(), limit)
	return err
}

// parkOpenRuns parks all open runs with a problem, and returns their number.
func (t *table) parkOpenRuns(ctx context.Context, now time.Time, problem string) (int64, error) {
	statement := t.own(`UPDATE {holon_flow_runs} SET version = version + 1, status = 'parked', since = $1,
		problem = $2 WHERE status = 'parked' OR ` + isActive)
	return rowsAffected(t.sql.ExecContext(ctx, statement, now.UnixMicro(), problem))
}

// lockOrigin creates or locks the row that says in which database the runs were, and reports whether that was another than this one.
func (t *table) lockOrigin(ctx context.Context) (isRestored bool, err error) {
	statement := t.own(`INSERT INTO {holon_flow_origin} (one, store_id, row_id, restored_at) VALUES (1, $1, '', 0)
		ON CONFLICT (one) DO UPDATE SET one = 1 RETURNING store_id <> $1 OR (row_id <> '' AND ` + t.rowID + ` NOT IN ('', row_id))`)
	err = t.sql.QueryRowContext(ctx, statement, t.db.StoreID()).Scan(&isRestored)
	return isRestored, err
}

// updateOrigin lets that row describe this database. After a restore, it also notes the time.
func (t *table) updateOrigin(ctx context.Context, isRestored bool, now time.Time) error {
	statement := t.own(`UPDATE {holon_flow_origin} SET store_id = $1, row_id = ` + t.rowID + `,
		restored_at = CASE WHEN $2 THEN $3 ELSE restored_at END`)
	_, err := t.sql.ExecContext(ctx, statement, t.db.StoreID(), isRestored, now.Unix())
	return err
}

func columnValues(r *record) ([]any, error) {
	data, err := json.Marshal(r)
	return []any{r.key, r.flow, r.version, string(r.status), r.since, r.expires, r.problem, string(data)}, err
}

func scanRecord(scan func(...any) error, more ...any) (*record, error) {
	r := new(record)
	var data []byte
	targets := []any{&r.key, &r.flow, &r.version, &r.status, &r.since, &r.expires, &r.problem, &data}
	if err := scan(append(targets, more...)...); err != nil {
		return r, err
	}
	return r, json.Unmarshal(data, r)
}

// forEachRecord calls fn for each result of a query that selects all columns.
func forEachRecord(ctx context.Context, db storage.DBTX, fn func(*record), query string, args ...any) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		r, err := scanRecord(rows.Scan)
		if err != nil {
			return err
		}
		fn(r)
	}
	return rows.Err()
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
