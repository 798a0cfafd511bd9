// Package portable lets SQLite store PostgreSQL's column types: serial ids, timestamps, decimals and JSON. A module author enables it by
// adding [Directive] to a migration.
//
// docs/reference/column-types.md has the rules for each type.
//
// # Structure
//
// Storage has three drivers, which are layers. Package sqldriver, on top, routes the statements of moduledb.SQL to a module's readers
// or writer. Those use package pgdriver on PostgreSQL. On SQLite they use SQLite's own driver, which this package wraps if a migration
// has the directive.
//   - [RewriteForSQLite] rewrites the migration files before goose reads them (migrations.go), and [AdaptColumnsToSQLite] rewrites their column declarations
//     (adapt.go). An adapted column has a type that ends in _text, such as timestamptz_text. SQLite then stores text without
//     converting it, and the name shows the PostgreSQL type.
//   - [WithoutRowSecurity] removes the policies of a module with tenants (row_security.go).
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
