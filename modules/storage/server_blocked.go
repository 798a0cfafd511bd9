package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pressly/goose/v3"

	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/postgres"
)

// While a statement waits for a lock on a table, all later statements on that table wait behind it. So a migration waits only briefly,
// and leaves the table to the running nodes between its tries.
const (
	migrationLockTimeout = 500 * time.Millisecond
	longestPause         = 8 * time.Second
)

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
	for pause := migrationLockTimeout; ; pause = min(2*pause, longestPause) {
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
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// blocked reports whether a lock was not granted in time, or the server has ended a deadlock.
func blocked(err error) bool {
	return sqlState(err) == "55P03" || postgres.KindOf(err) == postgres.Again
}

// sqlState returns the code of a server's error, "" for other errors.
func sqlState(err error) string {
	var e interface{ SQLState() string }
	if errors.As(err, &e) {
		return e.SQLState()
	}
	return ""
}

// runOnce runs a migration that has no transaction, and so cannot be undone and tried again. It has no lock timeout, which would also
// leave the index of a CREATE INDEX CONCURRENTLY invalid. Instead it begins when the transactions that use the schema now have ended.
func (s *postgresMigrator) runOnce(ctx context.Context, h history, m *goose.Source, text string, role postgres.Role) error {
	holders, err := s.schema.holders(ctx, s.pool, nil)
	for said, pause := "", lockAgain; err == nil && len(holders) > 0; pause = min(2*pause, awaitEvery) {
		if pause > migrationLockTimeout {
			said = s.sayBlocked(m.Path, holders, said)
		}
		if err = sleep(ctx, pause); err == nil {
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

// runAndReset runs a migration on the one connection of pool, and then removes what the migration has left on the session.
func (h history) runAndReset(ctx context.Context, pool *sql.DB, m *goose.Source) error {
	provider, err := newProvider(pool, h.migrations, h.versions)
	if err == nil {
		_, err = provider.ApplyVersion(ctx, m.Version, true)
	}
	if err != nil {
		return err
	}
	return withSession(ctx, pool, func(session *pgdriver.Session) error { return session.Reset(ctx) })
}

// dropInvalid drops the indexes that an interrupted run of a migration has left invalid. With them, the next run would fail, or with
// IF NOT EXISTS succeed without a usable index.
func (s *postgresSchema) dropInvalid(ctx context.Context, db *sql.DB, migration string) error {
	var names string
	err := db.QueryRowContext(ctx, `SELECT coalesce(string_agg(relname::text, ' '), '') FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE relnamespace = to_regnamespace($1) AND relkind = 'i' AND NOT indisvalid`, quoted(s.name)).Scan(&names)
	if err != nil {
		return fmt.Errorf("look for invalid indexes: %w", err)
	}
	for name := range strings.FieldsSeq(names) {
		if !regexp.MustCompile(`(?i)INDEX\s+CONCURRENTLY\s+(IF\s+NOT\s+EXISTS\s+)?"?` + regexp.QuoteMeta(name) + `"?\s+ON\b`).MatchString(migration) {
			continue
		}
		if _, err := db.ExecContext(ctx, `DROP INDEX CONCURRENTLY IF EXISTS `+s.table(name)); err != nil {
			return fmt.Errorf("drop the invalid index %s: %w", name, err)
		}
	}
	return nil
}

// holders describes the transactions of clients that have locks in the schema, by their ids. Unless among is nil, only those count that
// are in it.
func (s *postgresSchema) holders(ctx context.Context, db querier, among map[string]string) (map[string]string, error) {
	rows, err := db.QueryContext(ctx, `SELECT virtualtransaction, format('process %s of role %s (%s) on %s', pid, usename,
			coalesce(nullif(application_name, ''), 'unnamed'), string_agg(DISTINCT relname::text, ', '))
		FROM pg_locks JOIN pg_stat_activity USING (pid) JOIN pg_class c ON c.oid = relation
		WHERE granted AND database = datid AND datname = current_database() AND usename IS NOT NULL AND pid <> pg_backend_pid()
			AND relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p', 'v', 'm')
		GROUP BY virtualtransaction, pid, usename, application_name`, quoted(s.name))
	if err != nil {
		return nil, fmt.Errorf("look for transactions that hold locks: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	found := make(map[string]string)
	for rows.Next() {
		var id, who string
		if err := rows.Scan(&id, &who); err != nil {
			return nil, err
		}
		if _, was := among[id]; was || among == nil {
			found[id] = who
		}
	}
	return found, rows.Err()
}

// sayBlocked tells who is in a migration's way, unless it has said the same before. It returns what it has said.
func (s *postgresMigrator) sayBlocked(file string, holders map[string]string, said string) string {
	who := strings.Join(slices.Sorted(maps.Values(holders)), "; ")
	if who == "" {
		who = "autovacuum, or a transaction that began meanwhile"
	}
	s.progress.doing("waiting to run migration "+file+", blocked by "+who, 0)
	if who != said {
		s.log.Warn("a migration is waiting for other transactions to end", "file", file, "blocked_by", who,
			"hint", "running nodes go on meanwhile; to end a transaction: SELECT pg_terminate_backend(PROCESS)")
	}
	return who
}
