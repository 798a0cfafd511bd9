// Package dbcopy implements `holon db copy`: it copies the data of modules from SQLite to PostgreSQL, or back. Despite its name, it has
// nothing to do with moving a module between nodes.
//
// The copy is the same store as the original. It keeps the store ID, the events, the pending deliveries and the inbox.
//
// A [Copier] locks the data dir, and runs one moduleCopy for each module (copier.go, to_postgres.go, to_sqlite.go). tables.go matches
// the tables of the two engines, rows.go copies rows and computes their checksums, values.go converts and validates single values, and
// sequences.go copies the ID counters.
//
// # Copying to PostgreSQL
//
//   - Step 1: The SQLite file is opened once to check and migrate it. The module's lock then keeps nodes from opening it.
//   - Step 2: PostgreSQL gets a schema that no node opens yet. One transaction fills the tables, sets the sequences, reads the tables
//     again to compare row counts and checksums, and marks the schema as the module's store.
//   - Step 3: The file moves to the folder replaced-<time> in the data dir, and the data dir records where the data is now.
//
// # Copying to SQLite
//
//   - Step 1: Table locks keep nodes from changing the data on PostgreSQL.
//   - Step 2: A new file is filled in the folder .holon-copy of the data dir. It is read again, compared, and moved into place.
//   - Step 3: The schema is renamed, so that no node finds it.
//
// A crash before the end of step 2 leaves nothing that a node would use, and the next copy starts over. After step 2, both engines
// hold the store. The next copy then compares them, and completes step 3 if they are equal.
//
// # Values
//
// A copy rejects a value that would change, and names its table, column and primary key. Examples are a number that the type real would
// round, text with a NUL, a UUID in upper case, and NaN. There are three exceptions. Times are cut to microseconds. In the stored error
// text of a delivery or a schedule, a NUL or invalid UTF-8 becomes U+FFFD. A key that release 0.6 has stored gets its listed form.
//
// Generated IDs continue where they were, even above the IDs of deleted rows. On SQLite that needs a portable column, or AUTOINCREMENT.
//
// The declarations in package owntables say which of holon's own tables are copied, and how (own_tables.go). A copy rejects a table whose
// name begins with holon_ and that has no declaration.
//
// A copy to SQLite renames the schema to <module>_replaced_<time>. A module name of more than 37 characters is shortened, and gets a
// checksum.
//
// # Checks
//
// [Copier.CheckCopyToPostgres] and [Copier.CheckCopyToSQLite] report every column that a copy would reject, and change no data. A check
// tries the migrations in a transaction that it rolls back, and does not test PostgreSQL's constraints. Data with pending migrations cannot
// be checked. A copy migrates such data, and then finds its faults module by module.
package dbcopy
