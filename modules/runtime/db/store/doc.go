// Package store knows the files that a data dir has for a module, and which database belongs to it. Begin at [Tracker], which notices a
// missing or replaced database on either engine. The package also has the errors and the [Progress] of opening a database.
package store
