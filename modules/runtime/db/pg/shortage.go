package pg

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/store"
	"holon/transport/runtime/wake"
)

const (
	// shortageLogInterval is how often a module logs that the server lacks resources. One caller then waits up to
	// oldestTransactionTimeout for its error.
	shortageLogInterval      = 30 * time.Second
	oldestTransactionTimeout = time.Second
)

// shortageReporter handles the errors of a server that lacks memory, locks or another resource. The cause is often a long transaction,
// which may belong to any program on the server.
type shortageReporter struct {
	module  string
	pools   *modulePools
	log     *slog.Logger
	logging wake.LogThrottle[struct{}]
}

// report logs cause now and then, and returns the error for the caller. Its reason is that of a conflict, so that the handlers of a
// shared commit run again alone: perhaps only one of them needs too much.
func (r *shortageReporter) report(cause error) error {
	if suppressed, ok := r.logging.Allow(struct{}{}); ok {
		attrs := []any{"err", cause, "suppressed", suppressed}
		if e, ok := errors.AsType[*pgconn.PgError](cause); ok && e.Hint != "" {
			attrs = append(attrs, "server_hint", e.Hint)
		}
		r.log.Error("the database server lacks resources", append(attrs, r.oldestTransaction(),
			"hint", "end the oldest transaction if it is a long one, or raise the server's limit")...)
	}
	return store.UnavailableError("storage_busy", retryAfterSeconds, cause, "the database server of module %s lacks resources", r.module)
}

// selectOldestTransaction finds the transaction with the oldest snapshot or ID, which the server shows to every role. The start and the
// state of another role's transaction are NULL without pg_read_all_stats. Sessions without a user are the server's own, such as autovacuum.
const selectOldestTransaction = `SELECT pid, application_name, usename, datname, extract(epoch FROM clock_timestamp() - xact_start)::float8, state
	FROM pg_stat_activity, greatest(age(backend_xmin), age(backend_xid)) AS snapshot_age
	WHERE snapshot_age IS NOT NULL AND usename IS NOT NULL AND datname IS NOT NULL AND pid <> pg_backend_pid()
	ORDER BY snapshot_age DESC, age(backend_xid) DESC NULLS LAST, xact_start LIMIT 1`

// oldestTransaction describes the server's oldest transaction for the log.
func (r *shortageReporter) oldestTransaction() slog.Attr {
	const key = "oldest_transaction"
	ctx, cancel := context.WithTimeout(context.Background(), oldestTransactionTimeout)
	defer cancel()
	var pid int
	var application, role, database string
	var seconds sql.NullFloat64
	var state sql.NullString
	err := r.pools.internal.QueryRowContext(ctx, selectOldestTransaction).Scan(&pid, &application, &role, &database, &seconds, &state)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return slog.String(key, "none")
	case err != nil:
		return slog.String(key, "unknown: "+err.Error())
	}
	attrs := []any{"pid", pid, "application_name", application, "role", role, "database", database}
	if !seconds.Valid {
		return slog.Group(key, append(attrs, "age", "hidden from a role without pg_read_all_stats")...)
	}
	age := time.Duration(seconds.Float64 * float64(time.Second)).Round(time.Millisecond)
	return slog.Group(key, append(attrs, "age", age.String(), "state", state.String)...)
}
