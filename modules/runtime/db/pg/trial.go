package pg

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pressly/goose/v3/lock"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/deploy/pgcopy"
	"holon/transport/runtime/wake"
)

// trial tries the upgrades of a node's modules in one transaction, which is never committed. So each finds what the ones before have
// created, such as an extension.
type trial struct {
	pool     *sql.DB
	upgrades []*migrate.Upgrade
	maxBytes int64
}

var errOtherNodeMigrates = errors.New("another node is migrating")

// run sets the outcomes. It waits while another node migrates, or has a copy of the same schema.
func (t trial) run(ctx context.Context) {
	first := dataOf(t.upgrades[0])
	waiter := migrator{schema: first.schema, pool: t.pool, log: first.own.log, progress: first.own.progress}
	for attempt := 0; ; attempt++ {
		err := waiter.retryWhileBlocked(ctx, "on a copy", func() error { return t.attempt(ctx) })
		if err == nil {
			return
		}
		if errors.Is(err, errOtherNodeMigrates) {
			waiter.progress.SetStep("waiting for another node that migrates", 0)
			if wake.Sleep(ctx, holderBackoff.Delay(attempt)) == nil {
				continue
			}
		}
		for _, u := range t.upgrades {
			u.Outcome = migrate.Outcome{Incomplete: "no copy can be made: " + err.Error()}
		}
		return
	}
}

func dataOf(u *migrate.Upgrade) unopened { return u.Engine().(unopened) }

func (t trial) attempt(ctx context.Context) error {
	if err := t.checkNobodyMigrates(ctx); err != nil {
		return err
	}
	if err := t.copyAndMigrate(ctx, ""); err != nil {
		return err
	}
	return t.checkNobodyMigrates(ctx) // the copy may have had a half-finished migration
}

func (t trial) checkNobodyMigrates(ctx context.Context) error {
	for _, u := range t.upgrades {
		table := dataOf(u).schema.table(lock.DefaultLockTableName)
		isLocked, err := tableExists(ctx, t.pool, table)
		if isLocked {
			query := `SELECT EXISTS (SELECT FROM ` + table + ` WHERE locked AND lease_expires_at > clock_timestamp())`
			err = t.pool.QueryRowContext(ctx, query).Scan(&isLocked)
		}
		if err != nil {
			return err
		}
		if isLocked {
			return errOtherNodeMigrates
		}
	}
	return nil
}

func (t trial) copyAndMigrate(ctx context.Context, enums pgcopy.Enums) error {
	request := pgcopy.Request{MaxBytes: t.maxBytes, StaysEmpty: t.isHolonsTable, Enums: enums}
	var modules []*moduleTrial
	for _, u := range t.upgrades {
		m, err := newModuleTrial(ctx, t.pool, u)
		if err != nil {
			return err
		}
		modules = append(modules, m)
		request.Schemas = append(request.Schemas, dataOf(u).schema.name)
		request.Statements = append(request.Statements, m.statements()...)
	}
	tx, err := t.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // the server rolls back too if the connection is lost
	copied, err := pgcopy.Make(ctx, tx, request)
	if err != nil {
		return err
	}
	for _, m := range modules {
		m.upgrade.Outcome = migrate.Outcome{Incomplete: copied.Shortfall}
		if err := m.moveTo(ctx, tx, copied); err != nil {
			return err
		}
	}
	if err := migrateInTurn(ctx, tx, modules); err != nil {
		return err
	}
	i := slices.IndexFunc(modules, func(m *moduleTrial) bool { return m.neededEnums != "" })
	if i < 0 || len(modules[i].neededEnums) <= len(enums) {
		return nil
	}
	if err := tx.Rollback(); err != nil {
		return err
	}
	return t.copyAndMigrate(ctx, modules[i].neededEnums) // it has more values than this copy
}

// migrateInTurn runs the upgrades. One that fails is rolled back, and the others go on.
func migrateInTurn(ctx context.Context, tx *sql.Tx, modules []*moduleTrial) error {
	lacksEarlierModule := false
	for _, m := range modules {
		if _, err := tx.ExecContext(ctx, `SAVEPOINT holon_module`); err != nil {
			return err
		}
		failure := m.run(ctx)
		if failure == nil {
			continue
		}
		if _, err := tx.ExecContext(ctx, `ROLLBACK TO holon_module`); err != nil {
			return failure
		}
		if err := m.copy.Session.Reset(ctx); err != nil {
			return err
		}
		mayNeedEarlierModule := lacksEarlierModule && strings.HasPrefix(sqlState(failure), "42") // as an unknown name
		if mayComeFromTrial(failure) || mayNeedEarlierModule {
			m.upgrade.Incomplete = failure.Error()
		}
		m.upgrade.Fail(migrate.WithAdvice(failure))
		lacksEarlierModule = true
	}
	return nil
}

func (t trial) isHolonsTable(schema, table string) bool {
	return slices.ContainsFunc(t.upgrades, func(u *migrate.Upgrade) bool {
		s := dataOf(u).schema
		return s.name == schema && (owntables.HasPrefix(table) || slices.Contains(s.migrations.TakenTableNames(), table))
	})
}

// errNeedsCommit marks an error that comes from running all files in one transaction.
var errNeedsCommit = fmt.Errorf("%w: it needs a commit", pgcopy.ErrLeavesCopy)

// mayComeFromTrial reports whether an error may come from the copy, or from the server's load.
func mayComeFromTrial(err error) bool {
	lacksResources := strings.HasPrefix(sqlState(err), "53")
	isBusy := isLockTimeoutOrConflict(err) || postgres.KindOf(err) == postgres.Unavailable
	return errors.Is(err, pgcopy.ErrLeavesCopy) || lacksResources || isBusy
}
