// Package portable gives a module on SQLite the results that it has on PostgreSQL. A module is portable if one of its migrations has
// [Directive]. docs/reference/engines.md has the rules, and docs/reference/column-types.md the types.
//
// # Structure
//
// Storage has three drivers, which are layers. Package sqldriver, on top, routes the statements of moduledb.SQL to a module's readers
// or writer. Those use package pgdriver on PostgreSQL. On SQLite they use SQLite's own driver, which this package wraps.
//   - Migrations. [RewriteForSQLite] rewrites the files before goose reads them (migrations.go), and [AdaptColumnsToSQLite] their columns
//     (adapt.go). An adapted column has a type that ends in _text, such as timestamptz_text. SQLite then stores text without converting it,
//     and the name shows the PostgreSQL type.
//   - Types. [CheckTypes] refuses a column that SQLite would mishandle (foreign_types.go), and [Column.PortabilityProblem] describes one
//     that PostgreSQL would (types.go). values.go checks and converts a value for its type, with time.go and decimal.go.
//   - Statements. [Module.WrapConnector] translates each statement as it is prepared, and converts its arguments (driver.go) and results
//     (rows.go). Package sqltree groups the tokens, and the files translate*.go find the types of the values and edit the text. The new text
//     calls the SQL functions of functions.go and arithmetic.go.
//   - Older files. [Module.ApplyRules] converts a file that was written without these rules (upgrade.go).
//
// Database files contain the adapted declarations, the translated definitions and the text of the values, so all three are a stored format.
//
// The aim is one set of migrations and queries for both engines, written in PostgreSQL's types. Triggers could check and round written
// values without a translator, but only after the constraints have seen them, and could not make a sum exact. The cost is a small SQL
// parser, and that other programs cannot use a definition which calls the functions.
package portable
