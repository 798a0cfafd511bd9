// Package engine says what a moduledb.DB needs from SQLite or PostgreSQL, and what it gives them. Begin at [Engine] and [Parts].
//
// holon leaves data on several nodes to PostgreSQL, and has no replication of its own. PostgreSQL has solved the hard problems, and teams
// know how to run it. The cost is one more server to operate, which a single node never needs, and a network round trip to the data.
//
// # The packages behind moduledb
//
// A store is one module's database, with an ID that it keeps for life. A moduledb.DB opens a store for one run of its module. Each of these
// packages imports only those that are listed after it, and neither engine imports the other:
//
//   - sqlite and pg are the two engines. Package postgres has the address of a server, and its errors.
//   - engine has their interface, and the parts that they share.
//   - migrate has a module's migrations, and the rules that judge them.
//   - write has the request for a write, and its way from the caller to an engine.
//   - store has the files of a data dir, and the ID by which a data dir recognizes its database.
//   - sqlconn has small tools for database/sql.
//
// A module's *sql.DB has package sqldriver as its driver. For a read, that borrows a connection from [Engine.SQLReadPool] and calls the
// database's driver directly. So the read passes database/sql once.
//
// Package enginetest tests what both engines must do alike, and storagetest has the fixtures of all these tests.
//
// # The life of a DB
//
// The kernel calls moduledb.New, and then the DB's methods Claim, Validate, Open, RecordHome and Close, in that order. Close releases the
// lock or the lease and unregisters the metrics, so the module's next run can open a new DB at once, in the same process. The cost is that
// the module's storage counters start at 0 with each run. On PostgreSQL, Close also replaces the connections of the node's pool, because
// any of them may still show the module's name. Other modules reconnect, and none of their transactions fails.
package engine
