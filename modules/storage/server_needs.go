package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"holon/modules/storage/internal/presence"
)

// A file has one process, so an older release has stopped before a breaking migration runs. On a server the migrating node sees to that:
// it notes the demand, and then runs the migration only if no other node has a lease. A node reads the demands whenever it has renewed
// its lease. So one of the two always sees the other, and a write pays nothing for it.

// needs returns what the schema demands.
func (s *postgresSchema) needs(ctx context.Context, db querier) ([]need, error) {
	return readNeeds(ctx, db, s.table("holon_needs"), s.where.Where(), s.module)
}

// checkNeeds refuses a schema that needs a later binary than this one.
func (s *postgresSchema) checkNeeds(ctx context.Context, db querier) error {
	needs, err := s.needs(ctx, db)
	if err != nil {
		return err
	}
	return s.migrations.checkNeeds(needs)
}

// newDemand returns the last breaking migration of h, or 0 if there is none or the schema demands as much already.
func (s *postgresMigrator) newDemand(ctx context.Context, h history) (int64, error) {
	version, err := breakingUpTo(h.migrations, h.provider.ListSources(), math.MaxInt64)
	if err != nil || version == 0 {
		return 0, err
	}
	needs, err := s.schema.needs(ctx, s.pool)
	if slices.ContainsFunc(needs, func(n need) bool { return n.part == h.name && n.version >= version }) {
		return 0, err
	}
	return version, err
}

// upgrade runs the pending migrations of h, and notes what they demand. It returns an *olderNodesError if they must wait.
// The caller is the only one that migrates.
func (s *postgresMigrator) upgrade(ctx context.Context, h history) error {
	if err := s.schema.checkNeeds(ctx, s.pool); err != nil {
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
		return s.runPending(ctx, h)
	}
	owner, noOlderNodes := s.schema.owner, func() error { return s.schema.checkUnused(ctx, s.pool) }
	if breaking <= has { // if nothing demands it yet, a release that ignores demands has run it, and another owner would keep that one out
		owner, noOlderNodes = "", func() error { return nil }
	}
	if err := noOlderNodes(); err != nil { // before the demand too, which would turn them away while this node only waits
		return err
	}
	if err = s.schema.migrations.demand(ctx, s.pool, owner, h.name, breaking); err == nil {
		err = noOlderNodes()
	}
	if err == nil {
		err = s.runPending(ctx, h)
	}
	if err == nil {
		return nil
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // also when ctx has ended: demand only what has run
	defer cancel()
	if s.lock.holdLock(last, s.pool, "true") == nil { // else the demand may be another node's by now
		err = errors.Join(err, s.schema.migrations.demandFor(last, s.pool, owner, h, false))
	}
	return err
}

// olderNodesError says that nodes which lack a breaking migration use the schema.
type olderNodesError struct{ nodes string }

func (e *olderNodesError) Error() string { return "nodes of an older release are running: " + e.nodes }

// checkUnused returns an *olderNodesError if a node has the module open. Those that only start or copy do not count.
func (s *postgresSchema) checkUnused(ctx context.Context, db querier) error {
	nodes, err := presence.Nodes(ctx, db, s.name)
	if err == nil && len(nodes) > 0 {
		return &olderNodesError{strings.Join(presence.Names(nodes), ", ")}
	}
	return err
}

// afterOlderNodes repeats work as long as it returns an *olderNodesError.
func (s *postgresMigrator) afterOlderNodes(ctx context.Context, work func() error) error {
	for said := ""; ; {
		err := work()
		older, waits := errors.AsType[*olderNodesError](err)
		if !waits {
			return err
		}
		if older.nodes != said {
			s.log.Warn("a migration breaks older releases, waiting for their nodes to stop", "nodes", older.nodes, "hint", "stop or upgrade these nodes")
			said = older.nodes
		}
		s.progress.doing("waiting for nodes of an older release to stop: "+older.nodes, 0)
		if ended := sleep(ctx, awaitEvery/4); ended != nil {
			return errors.Join(ended, err)
		}
	}
}
