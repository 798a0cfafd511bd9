package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pressly/goose/v3/lock"

	"holon/modules/storage/postgres"
)

// awaitEvery is the pause between two tries to reach a server when a node starts.
const awaitEvery = time.Second

// claim takes nothing: other nodes of this data dir may have the module too.
func (*server) claim() error { return nil }

// vetStart implements DB.Vet.
func (s *server) vetStart(ctx context.Context) error {
	known, err := s.setup.store.recall()
	if err == nil {
		err = s.await(ctx, func() error {
			_, err := s.setup.vet(ctx, s.pools.upkeep, known)
			return err
		})
	}
	return errors.Join(s.explain(err), s.release())
}

// start makes the schema ready for this binary, and the node one of those that have it open.
func (s *server) start(ctx context.Context, binds []binding) error {
	known, err := s.setup.store.recall()
	if err != nil {
		return err
	}
	err = s.await(ctx, func() error {
		if err := s.prepare(ctx, known); err != nil {
			return err
		}
		if err := s.lease.takeLease(ctx); err != nil {
			return err
		}
		if err := s.bind(ctx, binds); err != nil {
			return err
		}
		if err := s.setup.warnOfGrants(ctx, s.pools.upkeep); err != nil {
			return err
		}
		return s.setup.warnOfFsync(ctx, s.pools.upkeep)
	})
	if err == nil && s.setup.undecided == nil { // what the data dir remembers counts as admitted
		err = s.setup.store.remember()
	}
	s.serving.Store(err == nil)
	return err
}

// prepare makes and migrates the schema, on one connection.
func (s *server) prepare(ctx context.Context, known *note) error {
	pool := s.schema.where.Open(s.schema.migrating(), 1)
	defer func() { _ = pool.Close() }() // its work is done
	if err := s.setup.identify(ctx, pool, known); err != nil {
		return err
	}
	migrator := postgresMigrator{
		schema: s.schema, pool: pool, log: s.log, progress: s.progress, undecided: s.setup.undecided,
		lock: migrationLock{table: s.schema.table(lock.DefaultLockTableName), id: s.id, upkeep: s.pools.upkeep, progress: s.progress},
	}
	return migrator.migrate(ctx)
}

// await opens the sessions and runs work, and does both again for as long as the server is away, full or busy: after a power cut the
// node may be the first to be back. The sessions are open when it returns.
func (s *server) await(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + s.schema.where.Where()
	s.progress.doing(waiting, 0) // a server that is full or silent gives no error for some seconds
	for said := false; ; {
		s.pools.open(s.schema, s.node, len(s.writer.slots))
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // a migration that was cancelled is not to run again
		if ctx.Err() != nil || kind != postgres.Away && kind != postgres.Again && !busy && !errors.Is(err, errLockLost) {
			return s.explainStart(s.schema.explainDenied(ctx, s.pools.upkeep, err))
		}
		_ = s.release() // its connections are lost, or better left to other nodes
		switch {
		case kind != postgres.Away:
			s.log.Info("another session was in the way of the start, trying again", "err", err)
		case !said && sqlState(err) == "53300":
			s.log.Warn("the database server has no free connection, waiting for it", "at", s.schema.where.Where(), "err", err,
				"hint", "lower database_connections on the other nodes, or raise the server's limit")
			said = true
		case !said:
			s.log.Warn("the database server cannot be reached, waiting for it", "at", s.schema.where.Where(), "err", err)
			said = true
		}
		s.progress.doing(waiting, 0)
		if ended := sleep(ctx, awaitEvery); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// explainStart adds what to do to an error that keeps a node from starting.
func (s *server) explainStart(err error) error {
	if _, explained := errors.AsType[*GrantError](err); !explained && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s does not let this node in: %w", s.schema.where.Where(), err)
	}
	return err
}

// sleep returns ctx's error if that ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
