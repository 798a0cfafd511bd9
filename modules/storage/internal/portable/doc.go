// Package portable lets SQLite store PostgreSQL's column types: serial ids, timestamps, decimals and JSON. It is machinery of package
// storage. A module author enables it by adding [Directive] to a migration.
//
// # What the directive does
//
// Before SQLite runs a migration, this package adapts the columns in CREATE TABLE and in ALTER TABLE … ADD COLUMN. All other SQL stays as
// it is, so both engines must understand it. For example, each ADD COLUMN may add only one column, and cannot have IF NOT EXISTS. If two
// tables refer to each other, create both, and then add the second reference with ADD COLUMN … REFERENCES.
//
// A migration fails, with advice, if it declares a column that SQLite cannot have:
//   - an array, a timestamp without a time zone, a timestamptz with fewer than six digits, or a numeric with a negative scale;
//   - a serial column without PRIMARY KEY in its own declaration;
//   - an added column with the default now(), CURRENT_DATE or gen_random_uuid(), which SQLite allows only in an empty table.
//
// Three tools name the columns that behave differently on the two engines, and say what to write instead. A node on SQLite logs them at its
// start, and `holon describe` shows that warning. modulestest.Portable fails a test. `holon db copy --check` also reads every value.
//
// # Types
//
// An id column is bigserial PRIMARY KEY, or bigint GENERATED … AS IDENTITY PRIMARY KEY. An id is never used twice, not even after a DELETE
// or `holon db copy`. Do not insert your own ids, not even to copy rows into a new table. PostgreSQL does not continue counting from such
// ids, and SQLite forgets the ids of deleted rows.
//
// A timestamptz has microseconds, and is returned in UTC. A date is returned as midnight in UTC. Comparisons, ORDER BY, min, max and now()
// work on both engines, with these differences:
//   - now() is the start of the transaction on PostgreSQL, and the current time on SQLite.
//   - SQLite stores the years 0 to 9999, as text such as 2026-01-31 12:00:00.000000Z. Any result with exactly that form is returned as a
//     time.
//   - Write a literal as timestamptz('2026-01-31 12:00:00Z'), also for a date. SQLite compares other text letter by letter, and refuses to
//     store such text or CURRENT_TIMESTAMP in the column.
//
// A numeric keeps all its digits. Both engines compare and sort it by value, and return 9.5 from a numeric(20,2) as 9.50. SQLite differs in
// these ways:
//   - Arithmetic and sum use floating point, with about 15 digits.
//   - SQLite rounds to the scale only when it returns the column, and does not check the precision.
//   - Only the column itself is compared by value. To compare or sort an expression, cast both sides, as in CAST(coalesce(price, 0) AS
//     numeric) > CAST($1 AS numeric).
//   - An index, UNIQUE or CHECK on the column needs a collation, which holon and the sqlite3 shell have. A holon without this package
//     cannot write to such a table.
//
// JSON must be valid. A nil json.RawMessage is written as NULL, and not as the column's default. The operator ->> works on both engines for
// a string, but other operators and functions differ. SQLite returns the text that was written, while PostgreSQL's jsonb changes the white
// space and the order of the members.
//
// A uuid column may have DEFAULT gen_random_uuid().
//
// sqlc, with the engine postgresql, needs no overrides for these types. It generates a type of package pqtype for JSON that may be NULL,
// and a string for a numeric. To get a decimal type instead, add this to the section "go" of "gen" in sqlc.yaml:
//
//	overrides:
//	  - db_type: pg_catalog.numeric
//	    go_type: github.com/shopspring/decimal.Decimal
//
// # Converting an existing column
//
// An applied migration never runs again, so adding the directive to it changes no existing database. Declare the column again in a new
// migration:
//
//	-- +holon portable
//	-- +holon breaks older releases
//	-- +goose Up
//	ALTER TABLE posts RENAME COLUMN at TO old;
//	ALTER TABLE posts ADD COLUMN at timestamptz;
//	UPDATE posts SET at = timestamptz(old);
//	ALTER TABLE posts DROP COLUMN old;
//
// Convert all time columns of a module together. As soon as one migration has the directive, the module writes every time.Time in the new
// form. That text does not equal the text that the same time had before.
//
// # Structure
//
// Storage has three drivers, which are layers. Package sqldriver, on top, routes the statements of storage.SQL to a module's readers
// or writer. Those use package pgdriver on PostgreSQL. On SQLite they use SQLite's own driver, which this package wraps if a migration
// has the directive.
//   - [RewriteForSQLite] rewrites the migration files before goose reads them (migrations.go), and [AdaptColumnsToSQLite] rewrites their column declarations
//     (adapt.go). An adapted column has a type that ends in _text, such as timestamptz_text. SQLite then stores text without
//     converting it, and the name shows the PostgreSQL type.
//   - [WrapConnector] converts arguments, casts and results at run time (driver.go). time.go and decimal.go define the text of the
//     values.
//   - [Column.PortabilityProblem] describes a column that behaves differently on the two engines (types.go).
//
// Database files contain the adapted declarations and the text of the values, so both are a stored format.
//
// The aim is one set of migrations for both engines, written in PostgreSQL's types. A special Go type for times would avoid the rewriting,
// but would fail silently wherever an author forgot to use it. The cost is a small SQL parser, and that arithmetic on decimals is floating
// point on SQLite.
package portable
