package pg

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/pg/periodic"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/wake"
)

const (
	// leaseCommitWindow is how long a lease renewal allows the node to begin commits, measured from the start of the renewal. It is
	// shorter than the lease, so that the commits reach the server before the lease expires.
	leaseCommitWindow = presence.LeaseDuration - 2*time.Second
	// These timeouts apply to the node's lease on a schema. leaseCheckTimeout is how long a health check waits for a renewal.
	// leaseRenewTimeout limits the renewal itself. leaseReleaseTimeout is how long a stopping node waits for the server.
	leaseCheckTimeout   = 250 * time.Millisecond
	leaseRenewTimeout   = 15 * time.Second
	leaseReleaseTimeout = time.Second
)

// localCommit is an SQL expression that makes its statement commit without waiting for the synchronous standby, which may be down
// while the node is healthy.
const localCommit = `set_config('synchronous_commit', 'local', true)`

// schemaLease shows other nodes that this node is using a PostgreSQL schema. The lease is a table row with an expiry time, which one
// goroutine renews. The node commits only while its lease is valid. `holon db copy` and migrations that break older releases wait
// until no lease is left.
//
// A lease lasts 12 s from its last renewal. The server's list of sessions cannot replace the leases: with a shared pool or a pooler, that
// list does not show which nodes use a schema.
type schemaLease struct {
	schema   *moduleSchema
	pools    *modulePools
	id, node string
	// latestMigrations has this binary's highest migration numbers. acquire sets it, so that a renewal need not list the files.
	latestMigrations map[string]int64
	tenants          migrate.TenantsWatch

	// renewedAt is when the last successful renewal of the lease began. writableAt is the same, but counts only renewals that found
	// this release allowed to write. writableAt is nil if the schema requires a later release, or no longer exists.
	renewedAt, writableAt atomic.Pointer[time.Time]
	// serverFailed is set if a renewal has failed, or a statement has failed to reach the server, since the last successful renewal.
	serverFailed atomic.Bool
	// renewRequests receives a result channel from each goroutine that waits for a renewal.
	renewRequests chan chan error
	// release gives up the lease, and waits until the goroutine that renews it has exited. release is nil while that goroutine is not
	// running. The goroutine closes stopped when it exits.
	release func()
	stopped chan struct{}
}

// acquire starts the goroutine that renews the lease, and waits for the first renewal. Even after an error, the caller must call
// l.release unless it is nil.
func (l *schemaLease) acquire(ctx context.Context) error {
	if err := l.deleteOwnAndExpiredLeases(ctx); err != nil {
		return fmt.Errorf("remove the leases of nodes that have gone: %w", err)
	}
	l.latestMigrations = l.schema.migrations.LatestMigrationVersions()
	l.tenants = migrate.TenantsWatch{}
	renewCtx, cancel := context.WithCancel(context.Background()) // without the values of ctx, which belong to the start
	stop := make(chan struct{})
	l.renewRequests, l.stopped = make(chan chan error), make(chan struct{})
	l.release = func() {
		defer cancel()
		defer time.AfterFunc(leaseReleaseTimeout, cancel).Stop()
		close(stop)
		<-l.stopped
		l.renewedAt.Store(nil)
		l.writableAt.Store(nil)
		l.release = nil
	}
	go func() { //nolint:contextcheck // it outlives the start
		defer close(l.stopped)
		l.renewLoop(renewCtx, stop)
		_ = l.deleteOwnAndExpiredLeases(renewCtx) // if this fails, the lease expires by itself
	}()
	return l.requestRenewal(ctx)
}

// renewLoop renews the lease at each interval and on request, until stop is closed. All requests that wait share the result of one
// renewal.
func (l *schemaLease) renewLoop(ctx context.Context, stop <-chan struct{}) {
	for began, isHealthy := time.Now(), false; ; {
		var waiting chan error
		select {
		case <-stop:
			return
		case <-time.After(time.Until(wake.NextTick(began, presence.RenewInterval))):
		case waiting = <-l.renewRequests:
		}
		began = time.Now()
		err := l.renew(wake.Together(ctx, isHealthy && waiting == nil))
		isHealthy = err == nil && time.Since(began) < wake.QuickRound
		for more := true; more; {
			if waiting != nil {
				waiting <- err
			}
			select {
			case waiting = <-l.renewRequests:
			default:
				more = false
			}
		}
	}
}

// renew extends the lease, and checks that the schema still allows this release to write.
//
// One SQL statement does both. It reads which releases may write before its own lease row is committed. So a node without a valid
// lease can race with a migration: the migrating node misses the new lease, and this node misses the new restriction. renew therefore
// repeats the statement, unless the previous lease was valid throughout.
func (l *schemaLease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaseRenewTimeout)
	defer cancel()
	for retried := false; ; {
		began := time.Now()
		requirements, err := l.upsertLeaseRow(ctx)
		switch {
		case err == nil:
			if !isRecent(l.renewedAt.Swap(&began), leaseCommitWindow) {
				continue
			}
			err = cmp.Or(l.schema.migrations.CheckReleaseMayWrite(requirements, l.latestMigrations), l.tenants.Check(l.schema.migrations, requirements))
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			err = fmt.Errorf("renew the node's lease: %w", os.ErrDeadlineExceeded)
		case !retried && postgres.IsConnectionLost(err) && postgres.WasConnected(err): // the connection was idle while the server restarted
			retried = true
			continue
		case sqlState(err) == "42P01": // undefined_table
			err = store.UnavailableError("storage_away", retryAfterSeconds, err, "the schema of module %s is gone from its database", l.schema.module)
		}
		l.serverFailed.Store(err != nil)
		if err == nil {
			l.writableAt.Store(&began)
		} else if postgres.KindOf(err) == postgres.Other { // a requirement is not met, or the schema is gone
			l.writableAt.Store(nil)
		}
		return err
	}
}

// upsertLeaseRow inserts or updates the node's lease row. It returns the conditions that a release must meet to write to the schema.
func (l *schemaLease) upsertLeaseRow(ctx context.Context) (requirements []migrate.Requirement, err error) {
	var needs []byte
	q := periodic.Query{Kind: presence.RenewalKind, Args: []any{l.id, l.node, l.schema.migrations.Release, presence.LeaseDuration.Seconds()}, Dest: &needs,
		SQL: `INSERT INTO ` + l.schema.table(presence.Table) + ` (id, node, release, until)
			SELECT $1, $2, $3, clock_timestamp() + make_interval(secs => $4) FROM ` + localCommit + `
			ON CONFLICT (id) DO UPDATE SET until = excluded.until
			RETURNING (SELECT coalesce(json_agg(n), '[]')::text FROM ` + l.schema.table("holon_needs") + ` AS n)`}
	if !l.Combine(ctx, q) {
		err = l.pools.internal.QueryRowContext(ctx, q.SQL+pgdriver.OwnStatementSuffix, q.Args...).Scan(&needs)
	}
	if err == nil {
		err = json.Unmarshal(needs, &requirements)
	}
	return requirements, cmp.Or(err, migrate.CheckFormat(requirements, l.schema.database.Where(), l.schema.module))
}

// LeaseID returns the ID of this node's lease on the schema, once the engine has started.
func (e *Engine) LeaseID() string { return e.lease.id }

// Combine implements periodic.Combiner. Like a commit, it requires a valid lease. It leaves out a schema whose name could be mistaken for
// a parameter or the end of a string.
func (l *schemaLease) Combine(ctx context.Context, q periodic.Query) bool {
	if !wake.IsTogether(ctx) {
		return false
	}
	staysValid := isRecent(l.writableAt.Load(), leaseCommitWindow-wake.MaxTogetherDelay)
	hasPlainName := !strings.ContainsAny(l.schema.name, `$'`)
	if !staysValid || !hasPlainName {
		return false
	}
	return periodic.Combine(l.schema.database, l.pools.periodic, q)
}

// deleteOwnAndExpiredLeases deletes this node's lease and all expired leases.
func (l *schemaLease) deleteOwnAndExpiredLeases(ctx context.Context) error {
	_, err := l.pools.internal.ExecContext(ctx, `DELETE FROM `+l.schema.table(presence.Table)+`
		WHERE (id = $1 OR until < clock_timestamp()) AND `+localCommit+` IS NOT NULL`, l.id)
	return err
}

// checkWritable returns an error if this node must not commit. That is the case if its lease has expired, or if the schema requires a
// later release. checkWritable contacts the server only if the last successful check is older than leaseCommitWindow.
func (l *schemaLease) checkWritable(ctx context.Context) error {
	if isRecent(l.writableAt.Load(), leaseCommitWindow) {
		return nil
	}
	return l.requestRenewal(ctx)
}

// checkHealth returns an error if the server does not accept this node's writes. Renewing the lease is a write, so a recent successful
// renewal counts as healthy.
func (l *schemaLease) checkHealth(ctx context.Context) error {
	if isRecent(l.writableAt.Load(), presence.RenewInterval+time.Second) && !l.serverFailed.Load() {
		return nil
	}
	checkCtx, cancel := context.WithTimeout(ctx, leaseCheckTimeout)
	defer cancel()
	if err := l.requestRenewal(checkCtx); !errors.Is(err, context.DeadlineExceeded) && postgres.KindOf(err) != postgres.Busy {
		return err
	}
	// The lease renewal has timed out. Writes that wait for the standby or for a lock may be occupying all write connections. The node
	// can still serve reads then, so check its health with a read.
	var readOnly bool
	err := l.pools.readCommitted.QueryRowContext(ctx, `SELECT pg_is_in_recovery() OR current_setting('default_transaction_read_only')::bool`).Scan(&readOnly)
	if err != nil {
		return err
	}
	if readOnly {
		return errors.New("the database server is read-only")
	}
	return l.schema.checkReleaseMayWrite(ctx, l.pools.readCommitted)
}

// requestRenewal renews the lease now, and returns the result. If a renewal is already running, it waits for that renewal instead.
func (l *schemaLease) requestRenewal(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case l.renewRequests <- result:
	case <-l.stopped:
		return sql.ErrConnDone
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isRecent reports whether since is set and less than maxAge ago. It checks the wall clock too, because the monotonic clock stops
// while a machine is suspended.
func isRecent(since *time.Time, maxAge time.Duration) bool {
	now := time.Now()
	return since != nil && now.Sub(*since) < maxAge && now.Round(0).Sub(*since) < maxAge
}
