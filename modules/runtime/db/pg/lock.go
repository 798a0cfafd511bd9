package pg

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pressly/goose/v3/database"
	"github.com/pressly/goose/v3/lock"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/wake"
)

const (
	lockColumns = `lock_id bigint NOT NULL PRIMARY KEY, locked boolean NOT NULL DEFAULT false, locked_at timestamptz, locked_by text,
		lease_expires_at timestamptz, updated_at timestamptz`
	// lockDuration is how long the lock stays valid after its last renewal, for example when its node has crashed.
	lockDuration      = 30 * time.Second
	lockRenewInterval = time.Second
	lockRetryStep     = 50 * time.Millisecond
)

var errLockLost = errors.New("this node has lost the lock for migrations")

// migrationLock lets one node at a time migrate a schema. The lock is a row in the lock table of the migration library goose. So it
// also excludes nodes of earlier releases, which use goose's own locking code. This release avoids that code, because goose keeps
// migrating after it has lost the lock.
type migrationLock struct {
	table, id string
	// renewPool supplies the connection for renewing the migration lock. The migration's own connection is busy.
	renewPool *sql.DB
	progress  *store.Progress
}

// runLocked runs work while no other node migrates the schema. If the lock is lost, work's context ends and the error is errLockLost.
func (l *migrationLock) runLocked(ctx context.Context, pool *sql.DB, work func(context.Context) error) error {
	if err := l.acquire(ctx, pool); err != nil {
		return fmt.Errorf("wait for other nodes that migrate: %w", err)
	}
	lockCtx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	var renewer sync.WaitGroup
	renewer.Go(func() { cancel(l.renewLoop(lockCtx, done)) })
	err := work(lockCtx)
	if err != nil && errors.Is(context.Cause(lockCtx), errLockLost) {
		err = errLockLost
	}
	close(done)
	renewer.Wait()
	cleanupCtx, cancelCleanup := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancelCleanup()
	_, _ = pool.ExecContext(cleanupCtx, `UPDATE `+l.table+` SET locked = false, locked_by = NULL
		WHERE locked_by = $1 AND `+localCommit+` IS NOT NULL`, l.id) // if this fails, the lock expires by itself
	return err
}

// acquire takes the lock. It waits for as long as another node keeps renewing the lock.
func (l *migrationLock) acquire(ctx context.Context, pool *sql.DB) error {
	for pause := lockRetryStep; ; pause = min(pause+lockRetryStep, connectRetryDelay) {
		acquired, err := sqlconn.ExecAffectsRows(ctx, pool, `INSERT INTO `+l.table+` AS l (lock_id, locked, locked_by, lease_expires_at)
			VALUES ($1, true, $2, clock_timestamp() + make_interval(secs => $3))
			ON CONFLICT (lock_id) DO UPDATE SET locked = true, locked_by = $2, lease_expires_at = excluded.lease_expires_at
			WHERE NOT l.locked OR l.lease_expires_at < clock_timestamp() OR l.locked_by = $2`, lock.DefaultLockID, l.id, lockDuration.Seconds())
		if err != nil || acquired {
			return err
		}
		l.progress.SetStep("waiting for another node that migrates", 0)
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// renewLoop renews the lock until done is closed. It returns errLockLost when another node has taken the lock, or when the lock is
// about to expire.
func (l *migrationLock) renewLoop(ctx context.Context, done <-chan struct{}) error {
	due := time.NewTicker(lockRenewInterval)
	defer due.Stop()
	for renewed := time.Now(); ; {
		select {
		case <-done:
			return nil
		case <-due.C:
		}
		began := time.Now()
		renewCtx, cancel := context.WithDeadline(ctx, renewed.Add(lockDuration-5*time.Second))
		err := l.extend(renewCtx, l.renewPool, localCommit+` IS NOT NULL`)
		timedOut := errors.Is(renewCtx.Err(), context.DeadlineExceeded) && ctx.Err() == nil
		cancel()
		switch {
		case err == nil:
			renewed = began
		case timedOut || errors.Is(err, errLockLost):
			return errLockLost
		}
	}
}

// extend renews the lock, or returns errLockLost if this node no longer holds it. condition is added to the WHERE clause. If db is a
// transaction, no other node can take the lock until that transaction ends.
func (l *migrationLock) extend(ctx context.Context, db database.DBTxConn, condition string) error {
	held, err := sqlconn.ExecAffectsRows(ctx, db, `UPDATE `+l.table+`
		SET lease_expires_at = clock_timestamp() + make_interval(secs => $2) WHERE locked_by = $1 AND `+condition, l.id, lockDuration.Seconds())
	if err == nil && !held {
		return errLockLost
	}
	return err
}

// lockCheckingVersionTable wraps goose's table of applied migrations, so that a migration can commit only while this node holds the
// migration lock. The table's name is schema-qualified.
type lockCheckingVersionTable struct {
	database.Store
	lock *migrationLock
}

// TableExists replaces goose's implementation, which cannot handle a quoted name.
func (v lockCheckingVersionTable) TableExists(ctx context.Context, db database.DBTxConn) (bool, error) {
	return tableExists(ctx, db, v.Tablename())
}

// Insert records that a migration has run, but fails if this node has lost the migration lock. goose calls Insert as the last step of
// the migration's transaction. So a node without the lock cannot commit a migration, even if it has not noticed the loss yet.
func (v lockCheckingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.lock.extend(ctx, db, "true"); err != nil {
		return err
	}
	return v.Store.Insert(ctx, db, r)
}
