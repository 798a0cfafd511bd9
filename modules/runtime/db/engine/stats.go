package engine

// Stats describes the state of a database, as far as it is known without a query.
type Stats struct {
	// File and Journal are the sizes in bytes of the SQLite file and of its journal, or 0 if they do not exist.
	File, Journal int64
	// Queued is the number of writes that wait for the SQLite writer.
	Queued int
	// Free is the free space on the disk in bytes, or -1 if it is unknown.
	Free int64
	// Corrupt describes the damage that was found in the file. It is empty if none was found.
	Corrupt string
	// Server is nil unless the database is on PostgreSQL.
	Server *ServerStats
}

// ServerStats describes a module's use of its PostgreSQL server.
type ServerStats struct {
	// At is the server's address and the database's name.
	At string
	// Schema is the name of the schema that holds the module's tables.
	Schema string
	// Adopted is the schema of the existing tables that the module has adopted, or "".
	Adopted string
	// HiddenTables lists the tables whose policies hid rows from the node's role at the start. That role cannot dump them.
	HiddenTables string
	// Writers is the maximum number of write functions that can run at once, and Busy is the number that are running. Retries counts
	// the reads and writes that had to run again. The cause is a conflict, or a batched statement that did not change exactly one row
	// as assumed.
	Writers, Busy int
	Retries       int64
}
