package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
)

// While a statement waits for a lock on a table, all later statements on that table wait behind it. So a migration waits only briefly,
// and leaves the table to the running nodes between its tries.
const migrationLockTimeout = 500 * time.Millisecond

var (
	// blockedBackoff is the pause after a migration did not get its locks.
	blockedBackoff = wake.Backoff{Min: migrationLockTimeout, Max: 8 * time.Second}
	// holderBackoff is the pause between two checks for transactions that use the schema.
	holderBackoff = wake.Backoff{Min: lockAgain, Max: awaitEvery}
)

// postgresMigrator runs the pending migrations on a schema, while other nodes may be using the schema or starting too.
type postgresMigrator struct {
	schema *postgresSchema
	// pool has the one connection on which migrations run.
	pool     *sql.DB
	lock     migrationLock
	log      *slog.Logger
	progress *openProgress
	// undecided is postgresSetup.undecided. If it is set, the schema must not be changed.
	undecided *OtherProgramError
}

// migrate brings the schema up to what this binary knows. Of several nodes that start at once one does it, and the others wait.
func (s *postgresMigrator) migrate(ctx context.Context) error {
	for _, p := range s.schema.migrations.partsAndModule() {
		err := s.apply(ctx, p)
		if err == nil {
			err = s.sortBytewise(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("migrate %s: %w", p.name, err)
		}
	}
	s.warnOutsideSchema(ctx)
	return nil
}

func (s *postgresMigrator) apply(ctx context.Context, p part) error {
	files := forServer(p.migrations)
	h := history{name: p.name, migrations: files}
	h.outOfOrder = func(*goose.Source) bool { return hasServerFolder(p.migrations) }
	store, err := database.NewStore(goose.DialectPostgres, s.schema.table(p.table))
	if err != nil {
		return err
	}
	h.versions = versions{store, &s.lock}
	h.provider, err = newProvider(s.pool, files, h.versions)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read migrations: %w", err)
	}
	s.progress.doing("migrating "+h.name, 0)
	switch behind, err := s.behind(ctx, h); {
	case err != nil:
		return err
	case behind && s.undecided != nil:
		return s.undecided
	case s.undecided != nil:
		return nil
	case behind:
		err := s.afterOlderNodes(ctx, func() error {
			return s.lock.alone(ctx, s.pool, func(ctx context.Context) error { return s.upgrade(ctx, h) })
		})
		if err != nil {
			return err
		}
	}
	return s.schema.migrations.warnEdited(ctx, s.pool, h.name, files, h.provider)
}

// behind reports whether upgrade has something to do. It writes nothing.
func (s *postgresMigrator) behind(ctx context.Context, h history) (bool, error) {
	if there, err := hasTable(ctx, s.pool, h.versions.Tablename()); err != nil || !there { // goose would make it, without the lock
		return true, err
	}
	if pending, _, err := h.pending(ctx, s.pool); err != nil || len(pending) > 0 {
		return true, err
	}
	demand, err := s.newDemand(ctx, h)
	return demand > 0, err
}

// newDemand returns the last breaking migration of h, or 0 if there is none or the schema demands as much already.
func (s *postgresMigrator) newDemand(ctx context.Context, h history) (int64, error) {
	version, err := h.breakingUpTo(math.MaxInt64)
	if err != nil || version == 0 {
		return 0, err
	}
	needs, err := s.schema.needs(ctx, s.pool)
	if slices.ContainsFunc(needs, func(n need) bool { return n.part == h.name && n.version >= version }) {
		return 0, err
	}
	return version, err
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
		if ended := wake.Sleep(ctx, awaitEvery/4); ended != nil {
			return errors.Join(ended, err)
		}
	}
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
	breaking, err := h.breakingUpTo(math.MaxInt64)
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

// runPending runs the migrations of h that have not run, in order. Each begins with the settings of a new session.
func (s *postgresMigrator) runPending(ctx context.Context, h history) error {
	return h.runPending(ctx, s.pool, s.log, func(m *goose.Source, text string) (err error) {
		s.progress.doing("migrating "+h.name, 0)
		role := s.schema.migrating()
		if role.OnlySchema, err = s.meetsOthers(ctx, m.Path, text); err != nil {
			return err
		}
		if portable.NoTransaction.MatchString(text) {
			return s.runOnce(ctx, h, m, text, role)
		}
		return s.yielding(ctx, m.Path, func() error {
			if role.OnlySchema {
				return s.runAs(ctx, h, m, role)
			}
			return h.runAndReset(ctx, s.pool, m)
		})
	})
}

// yielding runs a migration that is one transaction, again and again until it gets its locks in time.
func (s *postgresMigrator) yielding(ctx context.Context, file string, run func() error) error {
	var said string
	for attempt := 0; ; attempt++ {
		before, err := s.schema.holders(ctx, s.pool, nil)
		if err != nil {
			return err
		}
		if err := run(); !blocked(err) {
			return err
		}
		still, err := s.schema.holders(ctx, s.pool, before)
		if err != nil {
			return err
		}
		said = s.sayBlocked(file, still, said)
		if err := wake.Sleep(ctx, blockedBackoff.Delay(attempt)); err != nil {
			return err
		}
	}
}

// runOnce runs a migration that has no transaction, and so cannot be undone and tried again. It has no lock timeout, which would also
// leave the index of a CREATE INDEX CONCURRENTLY invalid. Instead it begins when the transactions that use the schema now have ended.
func (s *postgresMigrator) runOnce(ctx context.Context, h history, m *goose.Source, text string, role postgres.Role) error {
	holders, err := s.schema.holders(ctx, s.pool, nil)
	for said, attempt := "", 0; err == nil && len(holders) > 0; attempt++ {
		pause := holderBackoff.Delay(attempt)
		if pause > migrationLockTimeout {
			said = s.sayBlocked(m.Path, holders, said)
		}
		if err = wake.Sleep(ctx, pause); err == nil {
			holders, err = s.schema.holders(ctx, s.pool, holders)
		}
	}
	if err != nil {
		return err
	}
	if err := s.yielding(ctx, m.Path, func() error { return s.schema.dropInvalid(ctx, s.pool, text) }); err != nil {
		return err
	}
	role.LockTimeout = 0
	return s.runAs(ctx, h, m, role)
}

// runAs runs a migration in a session of its own.
func (s *postgresMigrator) runAs(ctx context.Context, h history, m *goose.Source, role postgres.Role) error {
	s.pool.SetMaxIdleConns(0) // one connection is enough at a time
	defer s.pool.SetMaxIdleConns(1)
	own := s.schema.where.Open(role, 1)
	defer func() { _ = own.Close() }() // its work is done
	return h.runAndReset(ctx, own, m)
}

// sayBlocked tells who is in a migration's way, unless it has said the same before. It returns what it has said.
func (s *postgresMigrator) sayBlocked(file string, holders map[string]string, said string) string {
	who := cmp.Or(strings.Join(slices.Sorted(maps.Values(holders)), "; "), "autovacuum, or a transaction that began meanwhile")
	s.progress.doing("waiting to run migration "+file+", blocked by "+who, 0)
	if who != said {
		s.log.Warn("a migration is waiting for other transactions to end", "file", file, "blocked_by", who,
			"hint", "running nodes go on meanwhile; to end a transaction: SELECT pg_terminate_backend(PROCESS)")
	}
	return who
}

// blocked reports whether a lock was not granted in time, or the server has ended a deadlock.
func blocked(err error) bool {
	return sqlState(err) == "55P03" || postgres.KindOf(err) == postgres.Again
}
