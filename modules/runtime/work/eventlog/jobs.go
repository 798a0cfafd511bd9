package eventlog

import (
	"context"
	"errors"
	"math"
	"time"

	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// jobStore stores the claims of running jobs, and has the queries with which operators and tests steer jobs.
type jobStore struct{ db *database }

// These subqueries turn $1, a JSON array of rows, into a table. sqliteNow is the time in the form of the column until.
const (
	claimRowsSQLite = `(SELECT value ->> 0 AS event, value ->> 1 AS subscriber, value ->> 2 AS replay, value ->> 3 AS timer,
		value ->> 4 AS lease, value ->> 5 AS attempt, value ->> 6 AS failure, value ->> 7 AS tenant FROM json_each($1)) AS r`
	claimRowsPostgres = `(SELECT value ->> 0 AS event, value ->> 1 AS subscriber, value ->> 2 AS replay, value ->> 3 AS timer,
		(value -> 4)::float8 AS lease, (value -> 5)::bigint AS attempt, value ->> 6 AS failure, value ->> 7 AS tenant
		FROM jsonb_array_elements($1::jsonb)) AS r`
	sqliteNow = `unixepoch('subsec')`
	// isHeld selects the claims of the holder $2.
	isHeld = `substr(holder, 1, length($2)) = $2`
	// isClaimRow selects the row that belongs to r. The ORDER BY makes PostgreSQL use the index, even if the table was empty when analyzed.
	isClaimRow = `event BETWEEN r.event AND r.event AND subscriber = r.subscriber AND replay = r.replay ORDER BY event LIMIT 1`
	hasReceipt = `(SELECT true FROM {inbox} WHERE ` + isClaimRow + `) OR timer <> '' AND (SELECT true FROM {inbox}
		WHERE event BETWEEN timer AND timer AND subscriber = r.subscriber AND replay = '` + timerReplayPrefix + `' || r.replay ORDER BY event LIMIT 1)`
)

// upsertClaimsSQL returns the statement that takes or renews claims for the holder $2, where mayTake allows that. A claim that is taken
// from a running job counts as a crash. The column holder ends with the job's tenant, as a stored key does, so that an erasure finds it.
func upsertClaimsSQL(rows, until, mayTake string) string {
	return `INSERT INTO {holon_claims} AS c (event, subscriber, replay, holder, until, attempt, failure)
		SELECT event, subscriber, replay, $2 || tenant, ` + until + `, attempt, failure FROM ` + rows + `
		WHERE true ORDER BY event, subscriber
		ON CONFLICT (event, subscriber, replay) DO UPDATE SET holder = excluded.holder, until = excluded.until,
			attempt = CASE WHEN c.holder = excluded.holder THEN excluded.attempt ELSE 0 END,
			crashes = c.crashes + CASE WHEN c.holder <> excluded.holder AND c.attempt > 0 THEN 1 ELSE 0 END,
			failure = coalesce(nullif(c.failure, ''), excluded.failure)
		WHERE ` + mayTake + ` RETURNING event, subscriber, replay, attempt > 0, crashes, failure`
}

var (
	// On SQLite only one process has the database open, so any other holder is gone.
	upsertClaims = logSQL.addPerEngine(upsertClaimsSQL(claimRowsSQLite, sqliteNow+` + lease`, `true`),
		upsertClaimsSQL(claimRowsPostgres, `now() + lease * interval '1 second'`, `c.holder = excluded.holder OR c.until < now()`))
	deleteClaims = logSQL.addPerEngine(
		`DELETE FROM {holon_claims} WHERE (event, subscriber, replay) IN (SELECT event, subscriber, replay FROM `+claimRowsSQLite+`)
			AND `+isHeld,
		`DELETE FROM {holon_claims} WHERE ctid = ANY (ARRAY(SELECT (SELECT ctid FROM {holon_claims} WHERE `+isClaimRow+`) FROM `+claimRowsPostgres+`))
			AND `+isHeld)
	selectHandledClaims = logSQL.addPerEngine(`SELECT event, subscriber, replay FROM `+claimRowsSQLite+` WHERE `+hasReceipt,
		`SELECT event, subscriber, replay FROM `+claimRowsPostgres+` WHERE `+hasReceipt)
	// deleteExpiredClaims removes the claims whose deliveries have not come back, as after a drop.
	deleteExpiredClaims = logSQL.addPerEngine(`DELETE FROM {holon_claims} WHERE until < `+sqliteNow+` - 86400`,
		`DELETE FROM {holon_claims} WHERE until < now() - interval '1 day'`)
)

func tenantSuffix(c *model.Claim) string {
	if c.Tenant == "" {
		return ""
	}
	return tenancy.Separator + c.Tenant + tenancy.Separator
}

// WriteClaims takes, renews and deletes claims for a holder in one transaction, and sets their results.
func (s *jobStore) WriteClaims(ctx context.Context, holder string, claims []*model.Claim) error {
	var written, deleted [][]any
	byKey := make(map[[3]string]*model.Claim, len(claims))
	for _, c := range claims {
		if c.Delete {
			deleted = append(deleted, []any{c.Event, c.Subscriber, c.Replay})
			continue
		}
		written = append(written, []any{c.Event, c.Subscriber, c.Replay, c.Timer, c.Lease.Seconds(), c.Attempt, c.Failure, tenantSuffix(c)})
		byKey[[3]string{c.Event, c.Subscriber, c.Replay}] = c
	}
	scan := func(r rowScanner, c *model.Claim) error {
		c.Result.Held = true
		return r.Scan(&c.Event, &c.Subscriber, &c.Replay, &c.Result.Running, &c.Result.Crashes, &c.Result.Failure)
	}
	var held []model.Claim
	var handled [][3]string
	rows := jsonArray(written)
	// write.MarkFreeing selects READ COMMITTED, so that competing nodes cause no serialization conflict, and allows the write on a full
	// disk.
	err := s.db.Write(writeflag.Priority.Set(write.MarkFreeing(ctx)), func(ctx context.Context, q preparedStatements) (err error) {
		if len(deleted) > 0 {
			err = q.exec(ctx, deleteClaims, jsonArray(deleted), holder)
		}
		if err != nil || len(written) == 0 {
			return err
		}
		if held, err = queryAll(ctx, q[upsertClaims], scan, rows, holder); err != nil {
			return err
		}
		// This needs a later snapshot than the claims, or it could miss the receipt of a holder that has just finished.
		handled, err = queryAll(ctx, q[selectHandledClaims], scanReceiptKey, rows)
		return err
	})
	for _, c := range held {
		byKey[[3]string{c.Event, c.Subscriber, c.Replay}].Result = c.Result
	}
	for _, key := range handled {
		byKey[key].Result.Handled = true
	}
	return wrapError(err, "write the claims of jobs")
}

var (
	// The limit of selectRunningJobs is the longest list that a node accepts from another.
	selectRunningJobs = logSQL.addPerEngine(
		`SELECT event, replay, attempt FROM {holon_claims} WHERE subscriber = $1 AND attempt > 0 AND until > `+sqliteNow+` ORDER BY event LIMIT 4096`,
		`SELECT event, replay, attempt FROM {holon_claims} WHERE subscriber = $1 AND attempt > 0 AND until > now() ORDER BY event LIMIT 4096`)
	failJob = logSQL.addForBothEngines(`UPDATE {holon_claims} SET failure = $1 WHERE subscriber = $2 AND event = $3 AND attempt > 0
		RETURNING event, replay, attempt`)
)

func scanRunningJob(r rowScanner, j *model.RunningJob) error {
	return r.Scan(&j.Event, &j.Replay, &j.Attempt)
}

// RunningJobs lists a subscriber's running jobs on all nodes. The jobs of a dead node are listed until their claims expire.
func (s *jobStore) RunningJobs(ctx context.Context, subscriber string) ([]model.RunningJob, error) {
	return queryRowsReadOnly(ctx, s.db, selectRunningJobs, scanRunningJob, subscriber)
}

// FailJob stores a failure in the claim of an event's job, and returns that job if there is one.
func (s *jobStore) FailJob(ctx context.Context, subscriber, event, failure string) (jobs []model.RunningJob, err error) {
	err = s.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) error {
		jobs, err = queryAll(ctx, q[failJob], scanRunningJob, failure, subscriber, event)
		return err
	})
	return jobs, err
}

var (
	shortenTimers  = logSQL.addForBothEngines(`UPDATE {timers} SET due = due - $1`)
	shortenRetries = logSQL.addForBothEngines(`UPDATE {deliveries} SET due = due - $1 WHERE due > $1`)
)

// ShortenWaits makes all timers and retries due earlier.
func (s *jobStore) ShortenWaits(ctx context.Context, by time.Duration) error {
	defer s.db.timerFloor.lower(math.MinInt64)
	return errors.Join(s.db.exec(ctx, shortenRetries, by.Microseconds()), s.db.exec(ctx, shortenTimers, by.Microseconds()))
}
