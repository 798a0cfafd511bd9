// Package portable lets an SQLite file keep PostgreSQL's column types: ids that count up, times, decimals and JSON.
//
// A migration asks for it with the line Directive. Adapt rewrites the column declarations of such a migration before SQLite gets it
// (adapt.go). An adapted column has a type that ends in _text, such as timestamptz_text: SQLite then stores text and converts nothing,
// and the name tells which type the server has. Wrap converts arguments, casts and results of a module with such a migration (driver.go).
// Problems names the columns of a file that behave differently on a server (problems.go).
//
// Files keep the adapted declarations and the text of the values, so both are a stored format.
package portable
