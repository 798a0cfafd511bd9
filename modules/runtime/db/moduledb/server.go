package moduledb

import (
	"context"
	"fmt"
	"strings"

	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
)

// Server describes the PostgreSQL database that holds the data of modules. Each module has its own schema there.
type Server struct {
	// Database is the address of the database and the settings for connecting to it.
	Database postgres.Config
	// Writers is the maximum number of write functions of one module that run at once on one node. 0 means 16.
	Writers int
	// Copy makes Open create a schema that will be filled with data from an SQLite file. No node can open that schema until
	// [pg.CompleteCopy] is called.
	Copy bool
	// Prefix is put before a module's name to form the name of its schema, so that several programs can use one database.
	Prefix string
	// Program names the application, and must stay the same across its releases. Open rejects a schema that a different application
	// has created, unless this data dir has used the schema before. If Program is empty, Open accepts any schema.
	Program string
	// Joining is set while the node is about to join a cluster, whose nodes may run a different application. Open then provisionally
	// accepts a schema of a different application, unless the schema needs a migration. After joining, the node calls DB.Admit for the
	// final decision.
	Joining bool
	// StopsOlderNodes makes a change that breaks older releases take the schema away from their nodes, instead of waiting for them to stop.
	StopsOlderNodes bool
}

// maxSchemaNameLength is PostgreSQL's limit for a name, in bytes. PostgreSQL silently truncates longer names.
const maxSchemaNameLength = 63

// Schema returns the name of a module's schema, or an error if PostgreSQL does not allow that name.
func (p Server) Schema(module string) (string, error) {
	name := p.Prefix + module
	if len(name) > maxSchemaNameLength {
		return "", fmt.Errorf("the schema name %s has %d bytes, and PostgreSQL allows %d: use a shorter prefix", name, len(name), maxSchemaNameLength)
	}
	if strings.HasPrefix(name, "pg_") {
		return "", fmt.Errorf("the schema name %s begins with pg_, which PostgreSQL reserves: use a prefix that begins otherwise", name)
	}
	return name, nil
}

// SchemaStateOf inspects the schema of a module. It returns a *ForeignError if the schema holds other data. db must be connected to
// the server's database.
func (p Server) SchemaStateOf(ctx context.Context, db sqlconn.DBTX, module string) (pg.SchemaState, error) {
	return pg.ReadSchemaState(ctx, db, p.Database.Where(), module, p.Prefix+module)
}

// options returns the settings of the engine of a module that adopts the given schema, or none.
func (p Server) options(adoptedSchema string) pg.Options {
	return pg.Options{
		Writers: p.Writers, Prefix: p.Prefix, Program: p.Program, AdoptedSchema: adoptedSchema,
		IsCopy: p.Copy, Joining: p.Joining, StopsOlderNodes: p.StopsOlderNodes,
	}
}
