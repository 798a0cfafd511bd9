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
	renewEvery = presence.Lease / 3
	// trustFor is how long after a renewal began the node starts commits. The rest of the lease is for them to reach the server.
	trustFor = presence.Lease - 2*time.Second
	// renewWithin bounds a renewal, checkWithin the wait of a health check for one, and returnWithin the wait for the server at a stop.
	checkWithin  = 250 * time.Millisecond
	renewWithin  = 15 * time.Second
	returnWithin = time.Second
)

// localCommit has the statement that calls it commit without the synchronous standby, which may be down while the node is healthy.
const localCommit = `set_config('synchronous_commit', 'local', true)`

// lease is a node's row in presence.Table. One goroutine renews it.
type lease struct {
	schema   *postgresSchema
	pools    *sessions
	id, node string

	// held is when the last renewal began that succeeded. allowed is the same if that found no demand above this binary, else nil.
	held, allowed atomic.Pointer[time.Time]
	// doubted says that the server was found to be away since then.
	doubted atomic.Bool
	// asks takes the channels of those who wait for a renewal.
	asks chan chan error
	// end returns the lease, and waits for the goroutine, which closes ended.
	end   func()
	ended chan struct{}
}

// takeLease starts the renewals, and waits for the first. server.release ends them, also after an error.
func (l *lease) takeLease(ctx context.Context) error {
	if err := l.sweep(ctx); err != nil {
		return fmt.Errorf("remove the leases of nodes that have gone: %w", err)
	}
	life, cancel := context.WithCancel(context.Background()) // without the values of ctx, which belong to the start
	stop := make(chan struct{})
	l.asks, l.ended = make(chan chan error), make(chan struct{})
	l.end = func() {
		defer cancel()
		defer time.AfterFunc(returnWithin, cancel).Stop()
		close(stop)
		<-l.ended
		l.held.Store(nil)
		l.allowed.Store(nil)
		l.end = nil
	}
	go func() { //nolint:contextcheck // it outlives the start
		defer close(l.ended)
		l.keepLease(life, stop)
		_ = l.sweep(life) // else the lease runs out
	}()
	return l.ask(ctx)
}

func (l *lease) keepLease(ctx context.Context, stop <-chan struct{}) {
	due := time.NewTicker(renewEvery)
	defer due.Stop()
	for {
		var waiting chan error
		select {
		case <-stop:
			return
		case <-due.C:
		case waiting = <-l.asks:
			due.Reset(renewEvery)
		}
		err := l.renew(ctx)
		for more := true; more; {
			if waiting != nil {
				waiting <- err
			}
			select {
			case waiting = <-l.asks:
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
func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, renewWithin)
	defer cancel()
	for retried := false; ; {
		began := time.Now()
		needs, err := l.extend(ctx)
		switch {
		case err == nil:
			if !within(l.held.Swap(&began), trustFor) {
				continue
			}
			err = l.schema.migrations.checkNeeds(needs)
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			err = fmt.Errorf("renew the node's lease: %w", os.ErrDeadlineExceeded)
		case !retried && postgres.Lost(err) && postgres.WasConnected(err): // an idle connection to a server that has restarted
			retried = true
			continue
		case sqlState(err) == "42P01": // undefined_table
			err = unavailable("storage_away", serverRetryAfter, err, "the schema of module %s is gone from its database", l.schema.module)
		}
		l.doubted.Store(err != nil)
		if err == nil {
			l.allowed.Store(&began)
		} else if postgres.KindOf(err) == postgres.Other { // a demand, or the schema is gone
			l.allowed.Store(nil)
		}
		return err
	}
}

// extend writes the node's row and returns the demands.
func (l *lease) extend(ctx context.Context) ([]need, error) {
	rows, err := l.pools.upkeep.QueryContext(ctx, `WITH renewed AS (
			INSERT INTO `+l.schema.table(presence.Table)+` (id, node, release, until) VALUES ($1, $2, $3, clock_timestamp() + make_interval(secs => $4))
			ON CONFLICT (id) DO UPDATE SET until = excluded.until)
		SELECT coalesce(part, ''), coalesce(version, 0), coalesce(release, '') FROM `+localCommit+` LEFT JOIN `+l.schema.table("holon_needs")+` ON true`,
		l.id, l.node, l.schema.migrations.release, presence.Lease.Seconds())
	if err != nil {
		return nil, err
	}
	return scanNeeds(rows, l.schema.where.Where(), l.schema.module)
}

// sweep removes this node's lease and those that have run out.
func (l *lease) sweep(ctx context.Context) error {
	_, err := l.pools.upkeep.ExecContext(ctx, `DELETE FROM `+l.schema.table(presence.Table)+`
		WHERE (id = $1 OR until < clock_timestamp()) AND `+localCommit+` IS NOT NULL`, l.id)
	return err
}

// mayWrite returns an error when this node must not commit. It asks the server only when the lease has run out or a demand was found.
func (l *lease) mayWrite(ctx context.Context) error {
	if within(l.allowed.Load(), trustFor) {
		return nil
	}
	return l.ask(ctx)
}

// takesWrites reports whether the server takes this node's writes. A renewal is such a write, so the last one answers while it is recent.
func (l *lease) takesWrites(ctx context.Context) error {
	if within(l.allowed.Load(), renewEvery+time.Second) && !l.doubted.Load() {
		return nil
	}
	soon, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	if err := l.ask(soon); !errors.Is(err, context.DeadlineExceeded) && postgres.KindOf(err) != postgres.Busy {
		return err
	}
	// Writes that wait for the standby or for a lock may have all connections that write. The node still serves reads then.
	var readOnly bool
	err := l.pools.loose.QueryRowContext(ctx, `SELECT pg_is_in_recovery() OR current_setting('default_transaction_read_only')::bool`).Scan(&readOnly)
	if err != nil {
		return err
	}
	if readOnly {
		return errors.New("the database server is read-only")
	}
	return l.schema.checkNeeds(ctx, l.pools.loose)
}

// ask returns the result of the renewal that is under way, or of a new one.
func (l *lease) ask(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case l.asks <- result:
	case <-l.ended:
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

// within reports whether less than d has passed since a time. The monotonic clock stops while a machine is suspended, so both count.
func within(since *time.Time, d time.Duration) bool {
	now := time.Now()
	return since != nil && now.Sub(*since) < d && now.Round(0).Sub(*since) < d
}
