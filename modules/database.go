package modules

import (
	"database/sql"
	"fmt"
	"io/fs"
	"log/slog"

	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/replies"
)

// Database gives the module a database of its own. migrations holds its goose migrations, at its root or in a folder named migrations,
// as //go:embed leaves them. It is nil for a module without tables. A file that would be skipped or misread stops the start.
//
// The module's constructors can then take a *sql.DB, an *events.Outbox and an *idempotency.Store. A transaction's function
// may run more than once, and must change nothing outside the database.
func Database(migrations fs.FS) Option {
	return adding(wiring.Provide(moduledb.SQL), kernel.Storage(migrations, ""))
}

// Adopt is like [Database], for tables that already exist in a PostgreSQL schema, such as public. The module's SQL finds them by their
// plain names. holon never migrates that schema, so keep your own migration tool. The module's events are stored in a new schema with
// the module's name.
//
// Since holon's own tables stay out of the adopted schema, existing SQL and migration tools work unchanged. The cost is that holon must
// qualify the table names in its own statements, and that "holon db copy" cannot copy the module.
func Adopt(schema string) Option {
	if schema == "" {
		return adding(fx.Error(fmt.Errorf("modules.Adopt needs the name of a schema, such as %q", "public")))
	}
	return adding(wiring.Provide(moduledb.SQL), kernel.Storage(nil, schema))
}

// Isolation sets the isolation level of the statements, transactions and event handlers of a module with [Database] or [Adopt], unless
// they request another. Without it the level is sql.LevelSerializable, whereas PostgreSQL's own default is sql.LevelReadCommitted.
func Isolation(level sql.IsolationLevel) Option {
	return adding(wiring.Invoke(func(db *moduledb.DB) error { return db.SetIsolation(level) }))
}

// SharedCommits lets concurrent work of a module share transactions, so that a busy event key is not limited to one event for each commit.
// It covers the event handlers, and the transactions that do nothing but call storage.ExecOne and publish events. On SQLite it covers all
// writes. You give up the following:
//
//   - A function may run again although it has succeeded, because another has failed. It must change nothing outside its transaction.
//   - A handler may begin before the earlier events of its key are committed. It sees their writes only through its own context. On
//     SQLite, any transaction may begin before earlier writes are committed, and a read with another context then misses them.
//   - A handler's INSERT, UPDATE or DELETE may return nil before it has run. If it then fails, the handler runs again and gets the error.
//   - The work shares now(), the transaction's ID, deferred checks, and settings that SQL functions make. It also shares locks, and so can
//     deadlock with transactions that lock in a fixed order.
//   - The functions of storage.AfterCommit run after all the shared work.
//   - A handler's SET, set_config, temporary tables and session locks are refused.
//   - Handlers run one after another. On PostgreSQL, those that read may get slower.
//
// The part also covers the handlers that [Module.With] adds. The modules order and user declare it.
func SharedCommits() Option {
	return func(m kernel.Module) kernel.Module { m.SharedCommits = true; return m }
}

// ReplyTable makes the module's *idempotency.Store use a table that the module's own migrations have created, with the columns that
// docs/reference/idempotency.md lists. A new module does not need it, because holon creates the table stored_replies.
func ReplyTable(name string) Option {
	return adding(kernel.Replies(func(db *moduledb.DB, log *slog.Logger) *replies.Store {
		return replies.NewOnTable(db, name, log)
	}))
}
