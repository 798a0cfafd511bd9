// Package pgcopy copies live PostgreSQL schemas within a transaction that is never committed, and runs SQL on that copy as if it were the
// original. Package pg tries migrations there. Begin at [Make].
//
// The copy is built from the catalog (definitions.sql), so it also has what no migration has created. It takes the name of its schema,
// which the transaction renames first. No other session sees that, and it blocks none that only uses the tables. So a qualified name, a
// function's body and a query of the catalog all find the copy.
//
// A relation of another schema is copied too if the SQL names it, or if a view or foreign key ties it to a copied one (relations.sql). That
// schema keeps its name. Extensions, and the types and functions of other schemas, are not copied. names.go leads each name to the right
// place.
//
// SQL can still reach a live table, by a name that it computes or through a function that was not copied. fence.go then ends the work.
package pgcopy
