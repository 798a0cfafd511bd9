package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pressly/goose/v3/database"
	"github.com/pressly/goose/v3/lock"

	"holon/transport/wake"
)

// One node at a time migrates a schema. The lock is a row in the table of goose's locker, which earlier releases use. That locker
// goes on when it has lost the row, so this file has its own.

const (
	lockColumns = `lock_id bigint NOT NULL PRIMARY KEY, locked boolean NOT NULL DEFAULT false, locked_at timestamptz, locked_by text,
		lease_expires_at timestamptz, updated_at timestamptz`
	// lockFor is how long the lock outlasts a node that has vanished.
	lockFor   = 30 * time.Second
	lockRenew = time.Second
	lockAgain = 50 * time.Millisecond
)

var errLockLost = errors.New("this node has lost the lock for migrations")

// migrationLock lets one node at a time migrate a schema.
type migrationLock struct {
	table, id string
	// upkeep is the pool on which the lock is renewed, because the migration occupies its own connection.
	upkeep   *sql.DB
	progress *openProgress
}

// alone runs work while no other node migrates the schema. If the lock is lost, work's context ends and the error is errLockLost.
func (l *migrationLock) alone(ctx context.Context, pool *sql.DB, work func(context.Context) error) error {
	if err := l.lock(ctx, pool); err != nil {
		return fmt.Errorf("wait for other nodes that migrate: %w", err)
	}
	held, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	var keeping sync.WaitGroup
	keeping.Go(func() { cancel(l.keepLock(held, done)) })
	err := work(held)
	if err != nil && errors.Is(context.Cause(held), errLockLost) {
		err = errLockLost
	}
	close(done)
	keeping.Wait()
	last, end := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer end()
	_, _ = pool.ExecContext(last, `UPDATE `+l.table+` SET locked = false, locked_by = NULL
		WHERE locked_by = $1 AND `+localCommit+` IS NOT NULL`, l.id) // else the lock runs out
	return err
}

// lock waits for as long as another node renews the lock.
func (l *migrationLock) lock(ctx context.Context, pool *sql.DB) error {
	for pause := lockAgain; ; pause = min(pause+lockAgain, awaitEvery) {
		got, err := changesRow(ctx, pool, `INSERT INTO `+l.table+` AS l (lock_id, locked, locked_by, lease_expires_at)
			VALUES ($1, true, $2, clock_timestamp() + make_interval(secs => $3))
			ON CONFLICT (lock_id) DO UPDATE SET locked = true, locked_by = $2, lease_expires_at = excluded.lease_expires_at
			WHERE NOT l.locked OR l.lease_expires_at < clock_timestamp() OR l.locked_by = $2`, lock.DefaultLockID, l.id, lockFor.Seconds())
		if err != nil || got {
			return err
		}
		l.progress.doing("waiting for another node that migrates", 0)
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// keepLock renews the lock until done is closed. It returns errLockLost when another node has the lock, or soon could.
func (l *migrationLock) keepLock(ctx context.Context, done <-chan struct{}) error {
	due := time.NewTicker(lockRenew)
	defer due.Stop()
	for renewed := time.Now(); ; {
		select {
		case <-done:
			return nil
		case <-due.C:
		}
		began := time.Now()
		left, cancel := context.WithDeadline(ctx, renewed.Add(lockFor-5*time.Second))
		err := l.holdLock(left, l.upkeep, localCommit+` IS NOT NULL`)
		over := errors.Is(left.Err(), context.DeadlineExceeded) && ctx.Err() == nil
		cancel()
		switch {
		case err == nil:
			renewed = began
		case over || errors.Is(err, errLockLost):
			return errLockLost
		}
	}
}

// holdLock extends the lock if this node has it. In a transaction, no other node can take the lock before that ends.
func (l *migrationLock) holdLock(ctx context.Context, db database.DBTxConn, and string) error {
	has, err := changesRow(ctx, db, `UPDATE `+l.table+`
		SET lease_expires_at = clock_timestamp() + make_interval(secs => $2) WHERE locked_by = $1 AND `+and, l.id, lockFor.Seconds())
	if err == nil && !has {
		return errLockLost
	}
	return err
}

func changesRow(ctx context.Context, db database.DBTxConn, statement string, args ...any) (bool, error) {
	done, err := db.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := done.RowsAffected()
	return n > 0, err
}

// versions is goose's table of the migrations that have run, by a name with the schema in it.
type versions struct {
	database.Store
	lock *migrationLock
}

// TableExists replaces goose's own, which cannot read a quoted name.
func (v versions) TableExists(ctx context.Context, db database.DBTxConn) (bool, error) {
	return hasTable(ctx, db, v.Tablename())
}

// Insert is the last step in a migration's transaction. So a node that has lost the lock cannot commit, however late it finds out.
func (v versions) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.lock.holdLock(ctx, db, "true"); err != nil {
		return err
	}
	return v.Store.Insert(ctx, db, r)
}
