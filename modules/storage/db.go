package storage

import (
	"database/sql"

	"holon/modules/runtime/db/moduledb"
)

// DB is a module's database. A constructor takes a *DB instead of a *sql.DB if it needs to know the engine, as GORM does.
type DB moduledb.DB

// Shared reports whether the module's data is on PostgreSQL, where several nodes can share it, and not in an SQLite file.
func (db *DB) Shared() bool { return (*moduledb.DB)(db).Shared() }

// SQL returns the module's database as a *sql.DB, for database/sql, sqlx, GORM and the like. Call it in a constructor, and use the
// handle once the module has started. It is closed with the module: do not close it, and do not limit its connections.
//
// A statement whose context belongs to a transaction of the module runs in that transaction, and BeginTx sets a savepoint there. Event
// handlers get such a context, and so does the function passed to [Transact]. Any other statement commits by itself.
//
// BeginTx with any other context starts a transaction of the module, which is rolled back after 10 s without a statement. Use [InTx]
// to publish events in it. On PostgreSQL it can lose a conflict with another transaction, and fail as Unavailable. Prefer [Transact], or
// give the module PostgreSQL's own level with modules.Isolation(sql.LevelReadCommitted).
//
// Parameters are written $1, $2 or ?, on both engines. In a statement with $1, a ? is left alone, because it is also an operator of
// PostgreSQL.
//
// A write that has waited 5 s for other transactions fails as Unavailable. docs/reference/transactions.md lists all differences from
// a plain driver.
func SQL(db *DB) *sql.DB { return moduledb.SQL((*moduledb.DB)(db)) }
