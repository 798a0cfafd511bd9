package pg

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

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/wake"
)

// migrationLockTimeout is how long one attempt of a migration waits for a table lock. It is short, because all later statements on
// that table queue behind the migration. Running nodes can use the table between the attempts.
const migrationLockTimeout = 500 * time.Millisecond

var (
	// blockedBackoff is the pause after a migration did not get its locks.
	blockedBackoff = wake.Backoff{Min: migrationLockTimeout, Max: 8 * time.Second}
	// holderBackoff is how often a waiting migration checks whether the transactions that block it have ended.
	holderBackoff = wake.Backoff{Min: lockRetryStep, Max: connectRetryDelay}
)

// migrator runs the pending migrations on a schema, while other nodes may be using the schema or starting too.
type migrator struct {
	schema *moduleSchema
	// pool has the one connection on which migrations run.
	pool     *sql.DB
	lock     migrationLock
	log      *slog.Logger
	progress *store.Progress
	// pendingAdmission is set if a different application has created the schema, so that this node must not migrate it. It is the
	// error to return if a migration is pending.
	pendingAdmission *OtherProgramError
}

// migrate runs all pending migrations of the attached components and of the module. If several nodes start at once, one node migrates
// and the others wait.
func (m *migrator) migrate(ctx context.Context) error {
	err := m.retryWhileBlocked(ctx, "of holon's sequences", func() error { return raiseOwnSequences(ctx, m.pool, m.schema, m.log) })
	if err != nil {
		return err
	}
	for _, p := range m.schema.migrations.ComponentsAndModule() {
		err := m.migrateComponent(ctx, p)
		if err == nil {
			err = m.applyBytewiseCollation(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("migrate %s: %w", p.Name, err)
		}
	}
	for _, h := range m.schema.migrations.Handovers {
		m.progress.SetStep("taking tables from module "+h.From.Module, 0)
		err := m.retryWhileBlocked(ctx, "of a table from module "+h.From.Module, func() error {
			return h.PerformOnce(ctx, m.pool, func(tx sqlconn.DBTX) error { return takeTables(ctx, tx, m.schema.name, h) })
		})
		if err != nil {
			return err
		}
	}
	m.warnAboutTablesOutsideSchema(ctx)
	m.warnAboutKeysAcrossSchemas(ctx)
	return nil
}

// migrateComponent runs the pending migrations of the module or of one attached component. It takes the migration lock only if there is
// something to do.
func (m *migrator) migrateComponent(ctx context.Context, p migrate.Component) error {
	files := migrate.PostgresMigrations(p.Migrations)
	h := migrate.History{Name: p.Name, Migrations: files}
	h.AllowsOutOfOrder = func(*goose.Source) bool { return migrate.HasPostgresFolder(p.Migrations) }
	store, err := database.NewStore(goose.DialectPostgres, m.schema.table(p.Table))
	if err != nil {
		return err
	}
	h.Versions = grantingVersionTable{lockCheckingVersionTable{store, &m.lock}, tenantGrants{m.schema.protection()}}
	h.Provider, err = migrate.NewGooseProvider(m.pool, files, h.Versions)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read migrations: %w", err)
	}
	m.progress.SetStep("migrating "+h.Name, 0)
	switch needed, err := m.hasMigrationWork(ctx, h); {
	case err != nil:
		return err
	case needed && m.pendingAdmission != nil:
		return m.pendingAdmission
	case m.pendingAdmission != nil:
		return nil
	case needed:
		err := m.retryWhileOlderNodesRun(ctx, func() error {
			return m.lock.runLocked(ctx, m.pool, func(ctx context.Context) error { return m.migrateExcludingOlderReleases(ctx, h) })
		})
		if err != nil {
			_ = m.schema.migrations.RecordApplied(ctx, m.pool, h) // the migrations before the failed one stay; err is more useful
			return err
		}
	}
	return m.schema.migrations.RecordApplied(ctx, m.pool, h)
}

// hasMigrationWork reports whether there is migration work to do for h, and writes nothing. Usually that is a pending migration. It can
// also be an applied migration that breaks older releases, if the database does not lock those releases out yet.
func (m *migrator) hasMigrationWork(ctx context.Context, h migrate.History) (bool, error) {
	// Check for the version table first, because goose would create a missing table without holding the migration lock.
	if exists, err := tableExists(ctx, m.pool, h.Versions.Tablename()); err != nil || !exists {
		return true, err
	}
	if pending, _, err := h.PendingMigrations(ctx, m.pool); err != nil || len(pending) > 0 {
		return true, err
	}
	// All migrations have run. But one of them may break older releases, and the database may not lock those releases out yet.
	breaking, err := h.LastBreakingVersion(math.MaxInt64)
	if err != nil || breaking == 0 {
		return false, err
	}
	requirements, err := m.schema.releaseRequirements(ctx, m.pool)
	return !slices.ContainsFunc(requirements, func(r migrate.Requirement) bool { return r.Part == h.Name && r.Version >= breaking }), err
}

// retryWhileOlderNodesRun repeats work for as long as it returns an *olderNodesError. That error means that nodes of an older release
// still block a migration.
func (m *migrator) retryWhileOlderNodesRun(ctx context.Context, work func() error) error {
	for lastLogged := ""; ; {
		err := work()
		olderNodes, mustWait := errors.AsType[*olderNodesError](err)
		if !mustWait {
			return err
		}
		if olderNodes.nodes != lastLogged {
			m.log.Warn("a migration breaks older releases, waiting for their nodes to stop", "nodes", olderNodes.nodes, "hint", "stop or upgrade these nodes")
			lastLogged = olderNodes.nodes
		}
		m.progress.SetStep("waiting for nodes of an older release to stop: "+olderNodes.nodes, 0)
		if ctxErr := wake.Sleep(ctx, connectRetryDelay/4); ctxErr != nil {
			return errors.Join(ctxErr, err)
		}
	}
}

// migrateExcludingOlderReleases runs the pending migrations of h. The caller holds the migration lock.
//
// If a migration breaks older releases, the method first locks those releases out of the schema. It returns an *olderNodesError as long
// as other nodes still use the schema.
func (m *migrator) migrateExcludingOlderReleases(ctx context.Context, h migrate.History) error {
	if err := m.schema.checkReleaseMayWrite(ctx, m.pool); err != nil {
		return err
	}
	dbVersion, _, err := h.LatestVersions(ctx)
	if err != nil {
		return err
	}
	breaking, err := h.LastBreakingVersion(math.MaxInt64)
	if err != nil {
		return err
	}
	if breaking == 0 {
		return m.runPendingMigrations(ctx, h, dbVersion == 0)
	}
	if breaking <= dbVersion { // it has run already, so the other nodes may have it too
		err = m.schema.migrations.SetRequiredMigration(ctx, m.pool, h.Name, breaking)
	} else {
		err = m.lockOutOlderNodes(ctx, h.Name, breaking)
	}
	if err == nil {
		err = m.runPendingMigrations(ctx, h, dbVersion == 0)
	}
	if err == nil {
		return nil
	}
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // even if ctx has ended, require only what has run
	defer cancel()
	if m.lock.extend(cleanupCtx, m.pool, "true") == nil { // without the lock, the requirement may be another node's by now
		err = errors.Join(err, m.schema.migrations.UpdateRequiredMigration(cleanupCtx, m.pool, h, false))
	}
	return err
}

// lockOutOlderNodes saves a requirement that older releases do not meet, and returns nil once none of their nodes can write. The
// arguments are those of SetRequiredMigration. After an error, the caller must undo the requirement.
//
// It returns an *olderNodesError as long as other nodes use the schema. With moduledb.Server.StopsOlderNodes it waits instead until those
// nodes have noticed the requirement, or their leases have ended.
func (m *migrator) lockOutOlderNodes(ctx context.Context, part string, version int64) error {
	if !m.schema.stopsOlderNodes { // check before the requirement is set too, or it would lock out the nodes that this one waits for
		if err := m.schema.checkNoNodeUsesSchema(ctx, m.pool); err != nil {
			return err
		}
	}
	if err := m.schema.migrations.SetRequiredMigration(ctx, m.pool, part, version); err != nil {
		return err
	}
	err := m.schema.checkNoNodeUsesSchema(ctx, m.pool)
	if older, ok := errors.AsType[*olderNodesError](err); ok && m.schema.stopsOlderNodes {
		m.log.Warn("a change breaks older releases, so their nodes must stop writing", "nodes", older.nodes, "within", presence.LeaseDuration.String())
		m.progress.SetStep("waiting for nodes of an older release to stop writing: "+older.nodes, 0)
		return wake.Sleep(ctx, presence.LeaseDuration)
	}
	return err
}

// runPendingMigrations runs the pending migrations of h in order. Each migration begins with the settings of a new session. isFirstRun is
// true if none of h has run before.
func (m *migrator) runPendingMigrations(ctx context.Context, h migrate.History, isFirstRun bool) error {
	policies, err := newPolicyRule(ctx, m.pool, m.schema.name, isFirstRun)
	if err != nil {
		return err
	}
	guard, err := newGuard(ctx, m.pool, m.schema, h)
	if err != nil {
		return err
	}
	return h.RunPendingMigrations(ctx, m.pool, m.log, func(source *goose.Source, text string) error {
		m.progress.SetStep("migrating "+h.Name, 0)
		if err := migrate.CheckKeepsTransaction(text); err != nil {
			return err
		}
		options, err := m.sessionFor(ctx, source.Path, portable.UpSection(text), policies)
		if err != nil {
			return err
		}
		if portable.NoTransaction.MatchString(text) {
			return m.runWithoutTransaction(ctx, h, source, text, options)
		}
		guarded := h
		if guarded.Versions, err = guard.tableFor(ctx, m.pool, source.Path); err != nil {
			return err
		}
		return m.retryWhileBlocked(ctx, source.Path, func() error {
			if options != m.schema.migrationOptions() {
				return m.runInOwnSession(ctx, guarded, source, options)
			}
			return runAndResetSession(ctx, m.pool, guarded, source)
		})
	})
}

// sessionFor returns the settings for one migration.
func (m *migrator) sessionFor(ctx context.Context, file, up string, policies policyRule) (postgres.SessionOptions, error) {
	options := m.schema.migrationOptions()
	others, err := namesInOtherSchemas(ctx, m.pool, m.schema.name, up)
	if err != nil {
		return options, err
	}
	if others != "" {
		options.OnlySchema = true
		m.log.Info("a migration names what another schema has too, so it sees only its own schema", "file", file, "names", others,
			"hint", "if it needs an extension, write that with its schema, as in public.citext")
	}
	applies, err := policies.appliesTo(ctx, m.pool, up)
	options.AllRows = !applies
	return options, err
}

// retryWhileBlocked repeats the migration function run whenever it times out waiting for a table lock, or is aborted by a deadlock or
// conflict. run must be safe to repeat, as a migration in a single transaction is.
func (m *migrator) retryWhileBlocked(ctx context.Context, file string, run func() error) error {
	var lastLogged string
	for attempt := 0; ; attempt++ {
		before, err := m.schema.lockHolders(ctx, m.pool, nil)
		if err != nil {
			return err
		}
		if err := run(); !isLockTimeoutOrConflict(err) {
			return err
		}
		remaining, err := m.schema.lockHolders(ctx, m.pool, before)
		if err != nil {
			return err
		}
		lastLogged = m.reportBlockingTransactions(file, remaining, lastLogged)
		if err := wake.Sleep(ctx, blockedBackoff.Delay(attempt)); err != nil {
			return err
		}
	}
}

// runWithoutTransaction runs a migration that is marked NO TRANSACTION, and so cannot be rolled back and retried. The migration gets
// no lock timeout, because a timeout in CREATE INDEX CONCURRENTLY would leave an invalid index. Instead, the method first waits until
// the transactions that currently use the schema have ended.
func (m *migrator) runWithoutTransaction(ctx context.Context, h migrate.History, source *goose.Source, text string, options postgres.SessionOptions) error {
	holders, err := m.schema.lockHolders(ctx, m.pool, nil)
	for lastLogged, attempt := "", 0; err == nil && len(holders) > 0; attempt++ {
		pause := holderBackoff.Delay(attempt)
		if pause > migrationLockTimeout {
			lastLogged = m.reportBlockingTransactions(source.Path, holders, lastLogged)
		}
		if err = wake.Sleep(ctx, pause); err == nil {
			holders, err = m.schema.lockHolders(ctx, m.pool, holders)
		}
	}
	if err != nil {
		return err
	}
	if err := m.retryWhileBlocked(ctx, source.Path, func() error { return m.schema.dropInvalidIndexes(ctx, m.pool, text) }); err != nil {
		return err
	}
	options.LockTimeout = 0
	return m.runInOwnSession(ctx, h, source, options)
}

// runInOwnSession runs a migration on a new connection with the given options.
func (m *migrator) runInOwnSession(ctx context.Context, h migrate.History, source *goose.Source, options postgres.SessionOptions) error {
	m.pool.SetMaxIdleConns(0) // close the idle connection, so that only one is open at a time
	defer m.pool.SetMaxIdleConns(1)
	pool := m.schema.database.Open(options, 1)
	defer func() { _ = pool.Close() }() // a failure to close loses nothing
	return runAndResetSession(ctx, pool, h, source)
}

// runAndResetSession runs a PostgreSQL migration on the single connection of pool, and then resets any session state that the migration has
// left.
func runAndResetSession(ctx context.Context, pool *sql.DB, h migrate.History, m *goose.Source) error {
	err := migrate.Apply(ctx, pool, h.Migrations, h.Versions, m)
	if code := sqlState(err); code == "25P03" || code == "25P04" { // the migration has set a time limit, which it would exceed again
		return &pgdriver.CallerError{Err: err}
	}
	if err != nil {
		return err
	}
	return withSession(ctx, pool, func(session *pgdriver.Session) error { return session.Reset(ctx) })
}

// reportBlockingTransactions shows in the start-up progress which transactions block a migration, and returns their description. It also logs the
// description, unless it equals lastLogged.
func (m *migrator) reportBlockingTransactions(file string, holders map[string]string, lastLogged string) string {
	blockedBy := cmp.Or(strings.Join(slices.Sorted(maps.Values(holders)), "; "), "autovacuum, or a transaction that began meanwhile")
	m.progress.SetStep("waiting to run migration "+file+", blocked by "+blockedBy, 0)
	if blockedBy != lastLogged {
		m.log.Warn("a migration is waiting for other transactions to end", "file", file, "blocked_by", blockedBy,
			"hint", "running nodes go on meanwhile; to end a transaction: SELECT pg_terminate_backend(PROCESS)")
	}
	return blockedBy
}

// isLockTimeoutOrConflict reports whether err is a lock timeout (55P03), or a deadlock or conflict that the server has resolved.
func isLockTimeoutOrConflict(err error) bool {
	return sqlState(err) == "55P03" || postgres.KindOf(err) == postgres.Conflict
}
