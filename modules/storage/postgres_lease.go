package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/presence"
	"holon/modules/storage/postgres"
)

// A node holds a lease on each schema that it has open, and commits only while the lease is valid. Breaking migrations and db copy
// wait until no lease is left.

const (
	leaseRenewInterval = presence.Lease / 3
	// leaseCommitWindow is how long after a renewal began the node starts commits. The rest of the lease is for them to reach the server.
	leaseCommitWindow = presence.Lease - 2*time.Second
	// leaseRenewTimeout bounds a renewal, leaseCheckTimeout the wait of a health check for one, and leaseReleaseTimeout the wait for the server at a stop.
	leaseCheckTimeout   = 250 * time.Millisecond
	leaseRenewTimeout   = 15 * time.Second
	leaseReleaseTimeout = time.Second
)

// localCommit has the statement that calls it commit without the synchronous standby, which may be down while the node is healthy.
const localCommit = `set_config('synchronous_commit', 'local', true)`

// schemaLease is a node's row in presence.Table. One goroutine renews it.
type schemaLease struct {
	schema   *postgresSchema
	pools    *postgresPools
	id, node string

	// renewedAt is when the last renewal began that succeeded. allowed is the same if that found no demand above this binary, else nil.
	renewedAt, writableAt atomic.Pointer[time.Time]
	// serverFailed says that the server was found to be away since then.
	serverFailed atomic.Bool
	// renewRequests takes the channels of those who wait for a renewal.
	renewRequests chan chan error
	// release returns the lease, and waits for the goroutine, which closes ended.
	release func()
	stopped chan struct{}
}

// acquire starts the renewals, and waits for the first. server.release ends them, also after an error.
func (l *schemaLease) acquire(ctx context.Context) error {
	if err := l.deleteOwnAndExpired(ctx); err != nil {
		return fmt.Errorf("remove the leases of nodes that have gone: %w", err)
	}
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
		_ = l.deleteOwnAndExpired(renewCtx) // else the lease runs out
	}()
	return l.requestRenewal(ctx)
}

func (l *schemaLease) renewLoop(ctx context.Context, stop <-chan struct{}) {
	due := time.NewTicker(leaseRenewInterval)
	defer due.Stop()
	for {
		var waiting chan error
		select {
		case <-stop:
			return
		case <-due.C:
		case waiting = <-l.renewRequests:
			due.Reset(leaseRenewInterval)
		}
		err := l.renew(ctx)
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

// renew extends the lease, and notes whether the node may write.
//
// A statement reads the demands before its own row is committed, so a migration could miss the row while the statement misses the
// demand. The demands therefore count only if the lease before lasted until the statement was done.
func (l *schemaLease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaseRenewTimeout)
	defer cancel()
	for retried := false; ; {
		began := time.Now()
		requirements, err := l.extend(ctx)
		switch {
		case err == nil:
			if !isRecent(l.renewedAt.Swap(&began), leaseCommitWindow) {
				continue
			}
			err = l.schema.migrations.checkRequirements(requirements)
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			err = fmt.Errorf("renew the node's lease: %w", os.ErrDeadlineExceeded)
		case !retried && postgres.Lost(err) && postgres.WasConnected(err): // an idle connection to a server that has restarted
			retried = true
			continue
		case sqlState(err) == "42P01": // undefined_table
			err = unavailableError("storage_away", postgresRetryAfter, err, "the schema of module %s is gone from its database", l.schema.module)
		}
		l.serverFailed.Store(err != nil)
		if err == nil {
			l.writableAt.Store(&began)
		} else if postgres.KindOf(err) == postgres.Other { // a demand, or the schema is gone
			l.writableAt.Store(nil)
		}
		return err
	}
}

// extend writes the node's row and returns the demands.
func (l *schemaLease) extend(ctx context.Context) ([]requirement, error) {
	rows, err := l.pools.internal.QueryContext(ctx, `WITH renewed AS (
			INSERT INTO `+l.schema.table(presence.Table)+` (id, node, release, until) VALUES ($1, $2, $3, clock_timestamp() + make_interval(secs => $4))
			ON CONFLICT (id) DO UPDATE SET until = excluded.until)
		SELECT coalesce(part, ''), coalesce(version, 0), coalesce(release, '') FROM `+localCommit+` LEFT JOIN `+l.schema.table("holon_needs")+` ON true`,
		l.id, l.node, l.schema.migrations.release, presence.Lease.Seconds())
	if err != nil {
		return nil, err
	}
	return scanRequirements(rows, l.schema.database.Where(), l.schema.module)
}

// deleteOwnAndExpired removes this node's lease and those that have run out.
func (l *schemaLease) deleteOwnAndExpired(ctx context.Context) error {
	_, err := l.pools.internal.ExecContext(ctx, `DELETE FROM `+l.schema.table(presence.Table)+`
		WHERE (id = $1 OR until < clock_timestamp()) AND `+localCommit+` IS NOT NULL`, l.id)
	return err
}

// checkWritable returns an error when this node must not commit. It asks the server only when the lease has run out or a demand was found.
func (l *schemaLease) checkWritable(ctx context.Context) error {
	if isRecent(l.writableAt.Load(), leaseCommitWindow) {
		return nil
	}
	return l.requestRenewal(ctx)
}

// checkHealth reports whether the server takes this node's writes. A renewal is such a write, so the last one answers while it is recent.
func (l *schemaLease) checkHealth(ctx context.Context) error {
	if isRecent(l.writableAt.Load(), leaseRenewInterval+time.Second) && !l.serverFailed.Load() {
		return nil
	}
	checkCtx, cancel := context.WithTimeout(ctx, leaseCheckTimeout)
	defer cancel()
	if err := l.requestRenewal(checkCtx); !errors.Is(err, context.DeadlineExceeded) && postgres.KindOf(err) != postgres.Busy {
		return err
	}
	// Writes that wait for the standby or for a lock may have all connections that write. The node still serves reads then.
	var readOnly bool
	err := l.pools.readCommitted.QueryRowContext(ctx, `SELECT pg_is_in_recovery() OR current_setting('default_transaction_read_only')::bool`).Scan(&readOnly)
	if err != nil {
		return err
	}
	if readOnly {
		return errors.New("the database server is read-only")
	}
	return l.schema.checkRequirements(ctx, l.pools.readCommitted)
}

// requestRenewal returns the result of the renewal that is under way, or of a new one.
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

// isRecent reports whether less than d has passed since a time. The monotonic clock stops while a machine is suspended, so both count.
func isRecent(since *time.Time, d time.Duration) bool {
	now := time.Now()
	return since != nil && now.Sub(*since) < d && now.Round(0).Sub(*since) < d
}
