// Package onlineindex adds indexes to holon's own PostgreSQL tables while nodes write to them.
//
// A migration cannot do that for a large table. A plain CREATE INDEX stops the table's writes. CREATE INDEX CONCURRENTLY would delay the
// node's start until it has finished, and until every older transaction has ended, such as a dump. So a statement that profits from such
// an index must also work without it.
package onlineindex

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/transport/runtime/wake"
)

// Index describes an index in a module's schema.
type Index struct {
	Name, Table string
	// Columns is the SQL between the parentheses of CREATE INDEX.
	Columns string
	// Replaces names an index that is dropped once this one exists. It may be empty.
	Replaces string
}

// Source is implemented by the connection for reads that moduledb.BindReadCommitted passes to its function on PostgreSQL.
type Source interface{ IndexBuilder() Builder }

// Builder builds indexes in one schema.
type Builder struct {
	Database postgres.Config
	Schema   string
	// Catalog is a pool for short reads. A connection for building is opened only if an index is missing.
	Catalog *sql.DB
}

// retryBackoff is the pause after a failure, and while another node builds.
var retryBackoff = wake.Backoff{Min: time.Second, Max: 10 * time.Minute}

// maxStagger bounds the random pause before a step. Two nodes that begin to build together would deadlock, and lose that build.
const maxStagger = time.Second

// Build returns once all indexes exist, or ctx has ended. Several nodes may call it at once.
func (b Builder) Build(ctx context.Context, log *slog.Logger, indexes ...Index) {
	for _, index := range indexes {
		for attempt := 0; ; attempt++ {
			err := b.complete(ctx, log, index)
			if err == nil {
				break
			}
			if !errors.Is(err, errBusy) && ctx.Err() == nil && attempt > 0 { // the first failure may be a race with another node
				log.WarnContext(ctx, "cannot build an index, so some statements stay slow; trying again", "index", index.Name, "err", err,
					"hint", "if this node's role does not own the schema, let one node run with the role that does, until the indexes are built")
			}
			if wake.Sleep(ctx, wake.Jitter(retryBackoff.Delay(attempt))) != nil {
				return
			}
		}
	}
}

// state is what the server's catalog says about an Index.
type state struct {
	// isValid is null if the index does not exist, and false if its build is running or was interrupted.
	isValid sql.NullBool
	// hasReplaced is true while the index Index.Replaces exists. isBusy is true while a session builds or drops any index of the table.
	hasReplaced, isBusy bool
}

func (b Builder) readState(ctx context.Context, index Index) (s state, err error) {
	// Autovacuum takes the same lock, but has no role, and gives way.
	const query = `SELECT (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass($1)),
		EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = to_regclass($2) AND relname = $3),
		EXISTS (SELECT FROM pg_locks l JOIN pg_stat_activity a USING (pid)
			WHERE a.datname = current_database() AND a.usesysid IS NOT NULL AND l.relation = to_regclass($2) AND l.mode = 'ShareUpdateExclusiveLock')`
	err = b.Catalog.QueryRowContext(ctx, query, b.qualify(index.Name), b.qualify(index.Table), index.Replaces).Scan(&s.isValid, &s.hasReplaced, &s.isBusy)
	if err != nil {
		return s, fmt.Errorf("read the catalog: %w", err)
	}
	return s, nil
}

func (s state) isComplete() bool { return s.isValid.Bool && !s.hasReplaced }

var errBusy = errors.New("another session is at work on the table")

// complete does what an index still lacks. It reads the state just before each step, because other nodes do the same.
func (b Builder) complete(ctx context.Context, log *slog.Logger, index Index) error {
	s, err := b.readState(ctx, index)
	if err != nil || s.isComplete() {
		return err
	}
	options := postgres.SessionOptions{Name: presence.ApplicationName(b.Schema, "schema"), Loose: true, Patient: true}
	session := b.Database.Open(options, 1)
	defer func() { _ = session.Close() }() // a failure to close loses nothing
	for err == nil {
		if err := wake.Sleep(ctx, rand.N(maxStagger)); err != nil {
			return err
		}
		switch s, err = b.readState(ctx, index); {
		case err != nil || s.isComplete():
			return err
		case s.isBusy:
			return errBusy
		case !s.isValid.Valid:
			err = b.create(ctx, log, session, index)
		case !s.isValid.Bool:
			err = b.drop(ctx, session, index.Name)
		default:
			err = b.drop(ctx, session, index.Replaces)
		}
	}
	return err
}

func (b Builder) create(ctx context.Context, log *slog.Logger, session *sql.DB, index Index) error {
	log.InfoContext(ctx, "building an index in the background", "index", index.Name)
	began := time.Now()
	_, err := session.ExecContext(ctx, fmt.Sprintf(`CREATE INDEX CONCURRENTLY %s ON %s (%s)`, index.Name, b.qualify(index.Table), index.Columns))
	if err == nil {
		log.InfoContext(ctx, "built an index", "index", index.Name, "took", time.Since(began).Round(time.Millisecond))
	}
	return err
}

func (b Builder) drop(ctx context.Context, session *sql.DB, name string) error {
	_, err := session.ExecContext(ctx, `DROP INDEX CONCURRENTLY IF EXISTS `+b.qualify(name))
	return err
}

func (b Builder) qualify(name string) string { return pgx.Identifier{b.Schema, name}.Sanitize() }
