// Package storagetest has the fixtures for the tests of package moduledb and its engines. Begin at [Store], the database of a small module
// with notes. [Params] puts it on SQLite, [PostgresParams] on PostgreSQL, and [OnBothEngines] runs a test on each.
package storagetest
