// Package pgcopy copies live PostgreSQL schemas within a transaction that is never committed, and runs SQL on that copy as if it were the
// original. Package pg tries migrations there. Begin at [Make].
//
// The copy is built from the catalog (definitions.sql), so it also has what no migration has created. It takes the name of its schema,
// which the transaction renames first. No other session sees that, and it blocks none that only uses the tables. So a qualified name, a
// function's body and a query of the catalog for that schema all find the copy.
//
// An object of another schema is copied too if the SQL names it, or if it is tied to a copied one (inventory.go). That schema keeps its
// name. Extensions and rare kinds of objects are not copied. names.go leads each name to the right place.
//
// SQL can still reach a live table, by a name that it computes or through a function. fence.go then ends the work.
package pgcopy
