package flow

import (
	"context"
	"database/sql"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/write"
)

const (
	restoredPrefix  = "its module was restored from a backup"
	restoredProblem = restoredPrefix + ", so it may have gone on since: find out how far, and then resume, cancel or drop it"
)

// origin is the row of the table holon_flow_origin, which says in which database the runs were.
//
// On SQLite, a restore changes the store's ID. On PostgreSQL, it changes the transaction that has written each row. Rewriting a table does so
// too, so there are two witnesses: rows in different tables that are never updated. Only a restore changes both.
type origin struct {
	db  *moduledb.DB
	sql *sql.DB
	// restoredAtSQL is an expression for the result restoredAt of table.get, with the store's ID as $3.
	restoredAtSQL, lockSQL, updateSQL string
}

func newOrigin(db *moduledb.DB, handle *sql.DB, own func(string) string) origin {
	rowID := `''`
	markerID := `''`
	if db.Shared() {
		rowID = `(SELECT tableoid::text || '/' || xmin::text FROM {holon_flows_version} ORDER BY id LIMIT 1)`
		markerID = `(SELECT coalesce(string_agg(tableoid::text || '/' || xmin::text, ' '), '') FROM {holon_flow_marker})`
	}
	// A copy between the engines is no restore: it keeps the store's ID, and one of the two row IDs is empty.
	isRowChanged := `row_id <> '' AND ` + rowID + ` NOT IN ('', row_id)`
	isMarkerChanged := `(marker_id = '' OR marker_id <> ` + markerID + `)`
	return origin{
		db: db, sql: handle,
		restoredAtSQL: `coalesce((SELECT restored_at FROM {holon_flow_origin}
			WHERE one = 1 AND store_id = $3 AND row_id = ` + rowID + ` AND marker_id = ` + markerID + `), -1)`,
		lockSQL: own(`INSERT INTO {holon_flow_origin} (one, store_id, row_id, restored_at) VALUES (1, $1, '', 0)
			ON CONFLICT (one) DO UPDATE SET one = 1 RETURNING store_id <> $1 OR (` + isRowChanged + ` AND ` + isMarkerChanged + `)`),
		updateSQL: own(`UPDATE {holon_flow_origin} SET store_id = $1, row_id = ` + rowID + `, marker_id = ` + markerID + `,
			restored_at = CASE WHEN $2 THEN $3 ELSE restored_at END`),
	}
}

// lock creates or locks the row, and reports whether it describes another database than this one.
func (o origin) lock(ctx context.Context) (isRestored bool, err error) {
	err = o.sql.QueryRowContext(ctx, o.lockSQL, o.db.StoreID()).Scan(&isRestored)
	return isRestored, err
}

// update lets the row describe this database. After a restore, it also notes the time.
func (o origin) update(ctx context.Context, isRestored bool, now time.Time) error {
	_, err := o.sql.ExecContext(ctx, o.updateSQL, o.db.StoreID(), isRestored, now.Unix())
	return err
}

// parkIfRestored parks all open runs if their origin is another database, and then makes this one their origin.
func parkIfRestored(ctx context.Context, s *Store) error {
	var parked int64
	err := s.table.transact(write.MarkFreeing(ctx), func(ctx context.Context) error {
		isRestored, err := s.table.origin.lock(ctx)
		if err != nil {
			return err
		}
		if isRestored {
			parked, err = s.table.parkOpenRuns(ctx, s.p.Now(), restoredProblem)
			if err != nil {
				return err
			}
		}
		return s.table.origin.update(ctx, isRestored, s.p.Now())
	})
	if err == nil && parked > 0 {
		s.p.Log.WarnContext(ctx, "the data comes from a backup, so the open runs of flows are parked", "runs", parked, "hint", "holon flows ls lists them")
	}
	return err
}
