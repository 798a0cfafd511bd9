package flow

import (
	"cmp"
	"context"
	"database/sql"
	"sync/atomic"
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
//
// A recovery of the whole server changes no row. So a recoveryDetector checks each server process before a run continues there.
type origin struct {
	db  *moduledb.DB
	sql *sql.DB
	// restoredAtSQL is an expression for the result restoredAt of table.get, with the store's ID as $3.
	restoredAtSQL, lockSQL, updateSQL string
	// serverSQL is an expression that identifies the server's process. Its value is empty on SQLite. checkedServer is the value at the last
	// success of parkIfRestored.
	serverSQL     string
	checkedServer atomic.Pointer[string]
	recovery      recoveryDetector
}

func newOrigin(db *moduledb.DB, handle *sql.DB, own func(string) string) *origin {
	server := `''`
	rowID := `''`
	markerID := `''`
	if db.Shared() {
		server = serverSQL
		rowID = `(SELECT tableoid::text || '/' || xmin::text FROM {holon_flows_version} ORDER BY id LIMIT 1)`
		markerID = `(SELECT coalesce(string_agg(tableoid::text || '/' || xmin::text, ' '), '') FROM {holon_flow_marker})`
	}
	// A copy between the engines is no restore: it keeps the store's ID, and one of the two row IDs is empty.
	isRowChanged := `row_id <> '' AND ` + rowID + ` NOT IN ('', row_id)`
	isMarkerChanged := `(marker_id = '' OR marker_id <> ` + markerID + `)`
	o := &origin{
		db: db, sql: handle, serverSQL: server, recovery: recoveryDetector{sql: handle, own: own, closed: db.ClosedTenants()},
		restoredAtSQL: `coalesce((SELECT restored_at FROM {holon_flow_origin}
			WHERE one = 1 AND store_id = $3 AND row_id = ` + rowID + ` AND marker_id = ` + markerID + `), -1)`,
		lockSQL: own(`INSERT INTO {holon_flow_origin} (one, store_id, row_id, restored_at) VALUES (1, $1, '', 0)
			ON CONFLICT (one) DO UPDATE SET one = 1 RETURNING store_id <> $1 OR (` + isRowChanged + ` AND ` + isMarkerChanged + `),
			row_id = '', ` + server),
		updateSQL: own(`UPDATE {holon_flow_origin} SET store_id = $1, row_id = ` + rowID + `, marker_id = ` + markerID + `,
			restored_at = CASE WHEN $2 THEN $3 ELSE restored_at END WHERE one = 1`),
	}
	o.checkedServer.Store(new(""))
	return o
}

// hasChecked reports whether parkIfRestored has seen the server process with the given value of serverSQL.
func (o *origin) hasChecked(server string) bool { return *o.checkedServer.Load() == server }

// lockedOrigin compares the row with the database that has it.
type lockedOrigin struct {
	isOtherDatabase bool
	// isCompleteCopy is true if the row is new, comes from SQLite, or an operator has declared that no commit is missing.
	isCompleteCopy bool
	server         string
}

// lock creates or locks the row.
func (o *origin) lock(ctx context.Context) (l lockedOrigin, err error) {
	err = o.sql.QueryRowContext(ctx, o.lockSQL, o.db.StoreID()).Scan(&l.isOtherDatabase, &l.isCompleteCopy, &l.server)
	return l, err
}

// findRestore returns why the data counts as restored, or "" if it does not.
func (o *origin) findRestore(ctx context.Context, l lockedOrigin, showsTimeline bool, now time.Time) (why string, err error) {
	var byTimeline, bySave string
	if showsTimeline {
		byTimeline, err = o.recovery.checkTimeline(ctx)
	}
	if err == nil && o.db.Shared() {
		bySave, err = o.recovery.checkLastSave(ctx, now)
	}
	switch {
	case l.isOtherDatabase:
		return "the data is in another database than before", err
	case l.isCompleteCopy:
		return "", err
	default:
		return cmp.Or(bySave, byTimeline), err
	}
}

// update lets the row describe this database. After a restore, it also notes the time.
func (o *origin) update(ctx context.Context, isRestored bool, now time.Time) error {
	_, err := o.sql.ExecContext(ctx, o.updateSQL, o.db.StoreID(), isRestored, now.Unix())
	return err
}

// parkIfRestored parks all open runs if their origin is another database or a later state of this one, and then makes this their origin.
func parkIfRestored(ctx context.Context, s *Store) (err error) {
	o := s.table.origin
	var showsTimeline bool
	if o.db.Shared() {
		if showsTimeline, err = o.recovery.showsTimeline(ctx); err != nil {
			return err
		}
	}
	var locked lockedOrigin
	var why string
	var parked int64
	err = s.table.transact(write.MarkFreeing(ctx), func(ctx context.Context) (err error) {
		if locked, err = o.lock(ctx); err != nil {
			return err
		}
		if why, err = o.findRestore(ctx, locked, showsTimeline, s.p.Now()); err != nil {
			return err
		}
		if why != "" {
			if parked, err = s.table.parkOpenRuns(ctx, s.p.Now(), restoredProblem); err != nil {
				return err
			}
		}
		return o.update(ctx, why != "", s.p.Now())
	})
	if err != nil {
		return err
	}
	o.checkedServer.Store(&locked.server)
	if why != "" && parked > 0 {
		s.p.Log.WarnContext(ctx, "the data comes from a backup, so the open runs of flows are parked", "runs", parked, "why", why,
			"hint", "holon flows ls lists them")
	}
	return nil
}
