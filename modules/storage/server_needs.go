package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// A file has one process, so an older release has stopped before a breaking migration runs. On a server the migrating node sees to that:
// it notes the demand, and then runs the migration only if no other node has a session. A node looks at the demands whenever it has opened
// a connection for writes. So one of the two always sees the other, and a write pays nothing for it.

// serverNeedsTable is needsTable on a server. The first breaking migration makes it.
const serverNeedsTable = `CREATE TABLE IF NOT EXISTS holon_needs (part text PRIMARY KEY, version bigint NOT NULL, release text NOT NULL)`

// needs returns what the schema demands.
func (s *server) needs(ctx context.Context, db querier) ([]need, error) {
	var there bool
	if err := db.QueryRowContext(ctx, `SELECT to_regclass('holon_needs') IS NOT NULL`).Scan(&there); err != nil {
		return nil, fmt.Errorf("read which releases may write: %w", err)
	}
	if !there {
		return nil, nil
	}
	return readNeeds(ctx, db, s.where.Where(), s.db.module)
}

// checkNeeds refuses a schema that needs a later binary than this one.
func (s *server) checkNeeds(ctx context.Context, db querier) error {
	needs, err := s.needs(ctx, db)
	if err != nil {
		return err
	}
	return s.db.checkNeeds(&identity{needs: needs})
}

// mayWrite returns an error when this node must not write to the schema.
func (s *server) mayWrite(ctx context.Context) error { return s.checkNeeds(ctx, s.loose) }

// newDemand returns the last breaking migration of h, or 0 if there is none or the schema demands as much already.
func (s *server) newDemand(ctx context.Context, db querier, h history) (int64, error) {
	version, err := breakingUpTo(h.migrations, h.provider.ListSources(), math.MaxInt64)
	if err != nil || version == 0 {
		return 0, err
	}
	needs, err := s.needs(ctx, db)
	if slices.ContainsFunc(needs, func(n need) bool { return n.part == h.name && n.version >= version }) {
		return 0, err
	}
	return version, err
}

// upgrade runs the pending migrations of h, and notes what they demand. It returns an *olderNodesError if they must wait.
// The caller is the only one that migrates.
func (s *server) upgrade(ctx context.Context, pool *sql.DB, h history) error {
	if err := s.checkNeeds(ctx, pool); err != nil {
		return err
	}
	has, _, err := h.provider.GetVersions(ctx)
	if err != nil {
		return err
	}
	breaking, err := breakingUpTo(h.migrations, h.provider.ListSources(), math.MaxInt64)
	if err != nil {
		return err
	}
	if breaking == 0 {
		_, err = h.provider.Up(ctx)
		return err
	}
	owner, noOlderNodes := s.owner(), func() error { return s.checkUnused(ctx, pool) }
	if breaking <= has { // if nothing demands it yet, a release that ignores demands has run it, and another owner would keep that one out
		owner, noOlderNodes = "", func() error { return nil }
	}
	if err := noOlderNodes(); err != nil { // before the demand too, which would turn them away while this node only waits
		return err
	}
	if _, err := pool.ExecContext(ctx, serverNeedsTable); err != nil {
		return err
	}
	if err = s.db.demand(ctx, pool, owner, h.name, breaking); err == nil {
		err = noOlderNodes()
	}
	if err == nil {
		_, err = h.provider.Up(ctx)
	}
	if err != nil { // also when ctx has ended: demand only what has run
		err = errors.Join(err, s.db.demandFor(context.WithoutCancel(ctx), pool, owner, h, false))
	}
	return err
}

// olderNodesError says that nodes which lack a breaking migration use the schema.
type olderNodesError struct{ nodes string }

func (e *olderNodesError) Error() string { return "nodes of an older release are running: " + e.nodes }

// checkUnused returns an *olderNodesError if a node has the module open. Those that only start or copy do not count.
func (s *server) checkUnused(ctx context.Context, db querier) error {
	var nodes sql.NullString
	err := db.QueryRowContext(ctx, `SELECT string_agg(DISTINCT substr(application_name, length($1) + 1), ', ')
		FROM pg_stat_activity WHERE datname = current_database() AND starts_with(application_name, $1)
			AND application_name NOT IN (left($1 || 'schema', 63), left($1 || 'copy', 63))`, s.sessionName("")).Scan(&nodes)
	if err != nil {
		return fmt.Errorf("look for nodes of older releases: %w", err)
	}
	if nodes.Valid {
		return &olderNodesError{nodes.String}
	}
	return nil
}

// afterOlderNodes repeats work as long as it returns an *olderNodesError.
func (s *server) afterOlderNodes(ctx context.Context, work func() error) error {
	for said := ""; ; {
		err := work()
		older, waits := errors.AsType[*olderNodesError](err)
		if !waits {
			return err
		}
		if older.nodes != said {
			s.db.log.Warn("a migration breaks older releases, waiting for their nodes to stop", "nodes", older.nodes, "hint", "stop or upgrade these nodes")
			said = older.nodes
		}
		s.db.doing("waiting for nodes of an older release to stop: "+older.nodes, 0)
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(awaitEvery / 4):
		}
	}
}
