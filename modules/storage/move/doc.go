// Package move brings the data of modules from files to a database server, or back. The store stays the same one: it keeps its id, its
// events, what is still to be delivered and what was handled.
//
// # To a server
//
//  1. The module's lock keeps nodes from the file, which is opened once to check and migrate it.
//  2. The server gets a schema that no node opens yet. One transaction fills its tables, sets its sequences, reads the tables
//     again and compares counts and checksums, and then makes the schema the module's.
//  3. The file moves to a folder replaced-<time> in the data dir, which remembers where the data is now.
//
// # To files
//
//  1. Locks on its tables keep nodes from changing the schema.
//  2. A new file is filled in the folder .holon-copy of the data dir, read again and compared, and then moved to its place.
//  3. The schema gets a name that no node looks for.
//
// CheckCopyToPostgres and CheckCopyToSQLite name every column that a copy would refuse, and change nothing.
//
// A crash before the second step has ended leaves what has no effect, and the next copy starts over. After it both sides have the store. The
// next copy then compares them, and does what is left when they are equal.
package move
