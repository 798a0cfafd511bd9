package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/modules/storage/postgres"
)

// awaitEvery is the pause between two tries to reach a server when a node starts.
const awaitEvery = time.Second

// claim takes nothing: other nodes of this data dir may have the module too.
func (*server) claim() error { return nil }

func (s *server) vetStart(ctx context.Context) error {
	d := s.db
	if err := d.takeLife(ctx); err != nil {
		return err
	}
	defer d.giveLife()
	if d.phase != phaseNew {
		return fmt.Errorf("vet storage of %s: it was opened before", d.module)
	}
	defer d.progress.Store(nil)
	known, err := d.recall()
	if err == nil {
		err = s.await(ctx, func() error {
			_, err := s.vet(ctx, s.upkeep, known)
			return err
		})
	}
	if err = errors.Join(s.explain(err), s.release()); err != nil {
		return fmt.Errorf("open storage of %s: %w", d.module, err)
	}
	return nil
}

// start makes the schema ready for this binary, and the node one of those that have it open.
func (s *server) start(ctx context.Context) error {
	known, err := s.db.recall()
	if err != nil {
		return err
	}
	err = s.await(ctx, func() error {
		if err := s.prepare(ctx, known); err != nil {
			return err
		}
		if err := s.takeLease(ctx); err != nil {
			return err
		}
		if err := s.bind(ctx); err != nil {
			return err
		}
		if err := s.warnOfGrants(ctx, s.upkeep); err != nil {
			return err
		}
		return s.warnOfFsync(ctx, s.upkeep)
	})
	if err == nil && s.undecided == nil { // what the data dir remembers counts as admitted
		err = s.db.remember()
	}
	s.serving.Store(err == nil)
	return err
}

// prepare makes and migrates the schema, on one connection.
func (s *server) prepare(ctx context.Context, known *note) error {
	pool := s.where.Open(s.migrating(), 1)
	defer func() { _ = pool.Close() }() // its work is done
	if err := s.identify(ctx, pool, known); err != nil {
		return err
	}
	return s.migrate(ctx, pool)
}

// await opens the sessions and runs work, and does both again for as long as the server is away, full or busy: after a power cut the
// node may be the first to be back. The sessions are open when it returns.
func (s *server) await(ctx context.Context, work func() error) error {
	waiting := "waiting for the database server at " + s.where.Where()
	s.db.doing(waiting, 0) // a server that is full or silent gives no error for some seconds
	for said := false; ; {
		s.open()
		err := work()
		kind := postgres.KindOf(err)
		busy := kind == postgres.Busy && sqlState(err) != "57014" // a migration that was cancelled is not to run again
		if ctx.Err() != nil || kind != postgres.Away && kind != postgres.Again && !busy && !errors.Is(err, errLockLost) {
			return s.explainStart(s.explainDenied(ctx, err))
		}
		_ = s.release() // its connections are lost, or better left to other nodes
		switch {
		case kind != postgres.Away:
			s.db.log.Info("another session was in the way of the start, trying again", "err", err)
		case !said && sqlState(err) == "53300":
			s.db.log.Warn("the database server has no free connection, waiting for it", "at", s.where.Where(), "err", err,
				"hint", "lower database_connections on the other nodes, or raise the server's limit")
			said = true
		case !said:
			s.db.log.Warn("the database server cannot be reached, waiting for it", "at", s.where.Where(), "err", err)
			said = true
		}
		s.db.doing(waiting, 0)
		if ended := sleep(ctx, awaitEvery); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// explainStart adds what to do to an error that keeps a node from starting.
func (s *server) explainStart(err error) error {
	if _, explained := errors.AsType[*GrantError](err); !explained && postgres.KindOf(err) == postgres.Refused {
		return fmt.Errorf("the database at %s does not let this node in: %w", s.where.Where(), err)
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
