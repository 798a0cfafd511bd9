package events

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/tenancy"
)

// PublishIn adds an event to a PostgreSQL transaction of your own pool. The event is delivered if, and only if, tx commits. If PublishIn
// returns an error, roll tx back. The event's topic must have the field Staged set.
//
// tx is a *sql.Tx of any driver, a pgx.Tx, a *sqlx.Tx, or tx.Statement.ConnPool of a GORM transaction. It may have any isolation level,
// and must be on the database of the topic's module. No node needs to run, but the module must have started there once.
//
// Events with the same key arrive in the order of their commits if each transaction changes or locks a common row before it publishes.
//
// The module's schema has the prefix in the environment variable HOLON_DATABASE_PREFIX. For another prefix, use [DatabasePrefix].
//
// The event has the tenant of ctx. PublishIn fails for a context from contract.ContextValue.All.
func PublishIn(ctx context.Context, tx any, f contract.Fact) error {
	return DatabasePrefix(delivery.PrefixOfPublishIn()).PublishIn(ctx, tx, f)
}

// DatabasePrefix is the value of the setting database_prefix, for a program that does not set it in the environment.
type DatabasePrefix string

// PublishIn is like the function [PublishIn], for a program whose schemas have this prefix.
func (p DatabasePrefix) PublishIn(ctx context.Context, tx any, f contract.Fact) error {
	if !f.Staged {
		return fmt.Errorf("publish %s: set Staged in the topic's declaration, so that the module's other events cannot overtake this one", f.Topic)
	}
	if tenancy.WidensStatements(callctx.EncodedValuesOf(ctx)) {
		return tenancy.AllError(f.Topic)
	}
	data, err := delivery.EncodeFact(f)
	if err != nil {
		return err
	}
	f.Key = tenancy.ListedKey(f.Key) // the node adds the tenant
	e := delivery.NewEvent(ctx, f, data)
	schema := `"` + strings.ReplaceAll(string(p)+e.Module(), `"`, `""`) + `"`
	// The statement reads nothing, so it cannot cause a serialization failure. Package eventlog creates and empties the table.
	insert := `INSERT INTO ` + schema + `.holon_staged (id, topic, key, version, schema, time, trace, cause, data)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
	args := []any{uuid.NewV7().String(), e.Topic, e.Key, e.Version, e.Schema, e.Time.UnixMicro(), e.Trace, e.Cause, e.Data}
	switch tx := tx.(type) {
	case sqlTx:
		_, err = tx.ExecContext(ctx, insert, args...)
	case pgxTx:
		_, err = tx.Exec(ctx, insert, args...)
	default:
		return fmt.Errorf("publish %s: %T is not a transaction: pass a *sql.Tx, a pgx.Tx, or tx.Statement.ConnPool inside a GORM transaction", f.Topic, tx)
	}
	if err != nil {
		return fmt.Errorf("publish %s: %w%s", f.Topic, err, stagingRemedy(err, e.Module(), schema))
	}
	return nil
}

// sqlTx and pgxTx include Commit, because pools and connections lack it.
type (
	sqlTx interface {
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
		Commit() error
	}
	pgxTx interface {
		Exec(ctx context.Context, query string, args ...any) (pgconn.CommandTag, error)
		Commit(ctx context.Context) error
	}
)

// stagingRemedy returns advice to append to an error of any driver, or "".
func stagingRemedy(err error, module, schema string) string {
	var coded interface{ SQLState() string }
	switch hasCode := errors.As(err, &coded); {
	case hasCode && (coded.SQLState() == "42P01" || coded.SQLState() == "3F000"): // undefined_table, invalid_schema_name
		return ": start module " + module + " once on this database; if it runs with database_prefix, set " + delivery.PrefixVariable +
			" here too; if it was renamed, rebuild this program"
	case hasCode && coded.SQLState() == "42501": // insufficient_privilege
		return ": grant this role USAGE on the schema " + schema + " and INSERT on its table holon_staged"
	case strings.Contains(err.Error(), "there is no parameter $1"), strings.Contains(err.Error(), "expected 9 arguments, got 0"): // server, pgx
		return ": this transaction does not pass arguments to the database; if it is a bun.Tx, pass tx.Tx"
	case strings.Contains(err.Error(), "no such table"):
		return ": PublishIn needs PostgreSQL; on SQLite, use Outbox.Publish"
	}
	return ""
}
