package flow

import (
	"context"
	"database/sql"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/postgres"
	"holon/transport/runtime/tenancy/closedtenants"
)

const (
	// serverSQL identifies a PostgreSQL server's process. A recovery or a failover always leads to another process.
	serverSQL = `extract(epoch FROM pg_postmaster_start_time())::text`

	// selectTimeline reads a serverTimeline. The first 8 digits of a WAL file's name are the timeline. A standby has no current file.
	selectTimeline = `SELECT
		CASE WHEN pg_is_in_recovery() THEN 0 ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END,
		pg_last_wal_receive_lsn() IS NOT NULL,
		concat(current_setting('recovery_target'), current_setting('recovery_target_time'), current_setting('recovery_target_lsn'),
			current_setting('recovery_target_name'), current_setting('recovery_target_xid')) <> ''`

	// The timeline is stored in a second row of holon_flow_origin, in the column restored_at. holon 0.6 does not read that row. If it
	// notices a restore, it overwrites the timeline with the time, which is higher than any timeline.
	selectRecordedTimeline = `SELECT coalesce((SELECT restored_at FROM {holon_flow_origin} WHERE one = 2), 0)`
	upsertTimeline         = `INSERT INTO {holon_flow_origin} (one, store_id, row_id, restored_at) VALUES (2, '', '', $1)
		ON CONFLICT (one) DO UPDATE SET restored_at = excluded.restored_at`

	// selectIsSaveLost ignores a save from before a restore, because that restore has parked the runs already.
	selectIsSaveLost = `SELECT NOT EXISTS (SELECT 1 FROM {holon_flow_runs} WHERE key = $1 AND flow = $2 AND version >= $3)
		AND (SELECT restored_at FROM {holon_flow_origin} WHERE one = 1) < $4`

	// maxSaveAge limits how long a saved run serves as evidence. The older a run is, the likelier somebody has deleted it on purpose.
	maxSaveAge = time.Hour
)

// recoveryDetector notices that a PostgreSQL server has returned to an earlier state as a whole, which leaves no trace in the rows.
//
// It has two kinds of evidence. A node that kept running knows the last run that it has saved. And the server begins a new timeline with
// each point-in-time recovery, but also with each failover, so it must say which of the two has happened.
type recoveryDetector struct {
	sql      *sql.DB
	own      func(string) string
	closed   *closedtenants.Set
	lastSave atomic.Pointer[savedRun]
}

// savedRun is a version of a run that this node has committed. Its row is not deleted before the time keptUntil, unless its
// tenant is erased.
type savedRun struct {
	key, flow     string
	version       int64
	at, keptUntil time.Time
}

// noteSave remembers a committed run. keep is how long its flow keeps a run that has ended.
func (d *recoveryDetector) noteSave(r *record, now time.Time, keep time.Duration) {
	d.lastSave.Store(&savedRun{key: r.key, flow: r.flow, version: r.version, at: now, keptUntil: now.Add(min(keep, maxSaveAge))})
}

// showsTimeline reports whether the server lets this role read its timeline. Some hosted servers do not. Call it outside a transaction.
func (d *recoveryDetector) showsTimeline(ctx context.Context) (bool, error) {
	_, err := d.readTimeline(ctx)
	if postgres.IsUnsupportedCall(err) {
		return false, nil
	}
	return err == nil, err
}

// checkLastSave returns why the data counts as restored if it lacks this node's last save, and otherwise "".
func (d *recoveryDetector) checkLastSave(ctx context.Context, now time.Time) (why string, err error) {
	save := d.lastSave.Load()
	if save == nil || now.After(save.keptUntil) || d.closed.OwnsKey(save.key) {
		return "", nil
	}
	var isLost bool
	err = d.sql.QueryRowContext(ctx, d.own(selectIsSaveLost), save.key, save.flow, save.version, save.at.Unix()).Scan(&isLost)
	if err != nil || !isLost {
		return "", err
	}
	return "the server has lost a commit of this node", nil
}

// checkTimeline returns why the data counts as restored if the server's timeline says so, and otherwise "". It records the timeline.
func (d *recoveryDetector) checkTimeline(ctx context.Context) (why string, err error) {
	var recorded int64
	if err := d.sql.QueryRowContext(ctx, d.own(selectRecordedTimeline)).Scan(&recorded); err != nil {
		return "", err
	}
	current, err := d.readTimeline(ctx)
	if err != nil || current.number == recorded {
		return "", err
	}
	_, err = d.sql.ExecContext(ctx, d.own(upsertTimeline), current.number)
	return current.explainLossSince(recorded), err
}

func (d *recoveryDetector) readTimeline(ctx context.Context) (t serverTimeline, err error) {
	err = d.sql.QueryRowContext(ctx, d.own(selectTimeline)).Scan(&t.number, &t.wasStandby, &t.hadRecoveryTarget)
	return t, err
}

// serverTimeline is the server's timeline, and how the server's process has come to it. A restart of the server erases wasStandby.
type serverTimeline struct {
	number int64
	// wasStandby is true if the process has streamed from a primary. Without a recovery target, a promotion replays all that it received.
	wasStandby, hadRecoveryTarget bool
}

// explainLossSince says why commits of an earlier timeline may be lost, or returns "". earlier is 0 if no timeline was recorded.
func (t serverTimeline) explainLossSince(earlier int64) string {
	switch {
	case earlier == 0 || t.number <= earlier: // pg_upgrade begins again with timeline 1
		return ""
	case t.hadRecoveryTarget:
		return "the server was recovered to a point in time"
	case t.wasStandby && t.number == earlier+1:
		return ""
	default:
		return "the server has a new timeline, and nothing shows that a failover without a loss has begun it"
	}
}
