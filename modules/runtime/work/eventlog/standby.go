package eventlog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/db/writeflag"
)

// epochToConfirm is an SQL expression for a query whose rows must survive a failover. Pass its value to standbyConfirmer.confirm. It is
// empty if the server has no synchronous standby. Each query asks again, because a reload of the server's settings can add a standby.
const epochToConfirm = `(SELECT CASE WHEN current_setting('synchronous_standby_names') = '' THEN '' ELSE ` + currentEpoch + ` END)`

var errServerChanged = errors.New("the database server has restarted or failed over since the read, which must be repeated")

// standbyConfirmer makes sure that the synchronous standby has what a query has read.
//
// PostgreSQL shows a commit that the standby lacks once its wait is cancelled, its backend is terminated, or the server restarts. A
// failover then loses the commit. But the standby receives commits in order. So a commit that begins after a read, and that the standby
// confirms, proves all that the read has seen on the same server.
//
// Readers share such commits. So a module uses only one connection for them, even while the standby is down.
type standbyConfirmer struct {
	// begun counts the commits that have begun, and so numbers them.
	begun atomic.Int64

	// mu is held during a commit. confirmed is the number of the last commit that has succeeded, and epoch identifies its server.
	mu        sync.Mutex
	confirmed int64
	epoch     string
}

// confirm returns nil once the standby has all that the caller has read. epoch is the value of currentEpoch at that read or before it. If
// it is empty, there is no standby to wait for.
func (c *standbyConfirmer) confirm(ctx context.Context, db *database, epoch string) error {
	if epoch == "" {
		return nil
	}
	begunBefore := c.begun.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ctx.Err(); err != nil { // a commit cannot be cancelled
		return err
	}
	if c.confirmed <= begunBefore {
		number := c.begun.Add(1)
		current, err := commitAndReadEpoch(ctx, db)
		if err != nil {
			return fmt.Errorf("wait for the synchronous standby: %w", err)
		}
		c.confirmed, c.epoch = number, current
	}
	if c.epoch != epoch {
		return errServerChanged
	}
	return nil
}

// commitAndReadEpoch commits a write that changes nothing, in one round trip. Like every write, it succeeds only if the standby confirms it.
func commitAndReadEpoch(ctx context.Context, db *database) (epoch string, err error) {
	read := pgdriver.CommitStatement{SQL: db.qualify(selectEpoch.postgres), Row: func(scan func(...any) error) error { return scan(&epoch) }}
	// write.MarkFreeing selects READ COMMITTED, and allows the write on a full disk.
	ctx = writeflag.Priority.Set(write.MarkFreeing(ctx))
	err = db.Write(ctx, func(ctx context.Context, _ preparedStatements) error { return moduledb.WithCommit(ctx, read) })
	return epoch, err
}
