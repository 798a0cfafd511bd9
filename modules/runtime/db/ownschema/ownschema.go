// Package ownschema keeps holon's own SQL away from the tables that a module has adopted. The search path of such a module begins with
// the adopted schema, and that schema may have tables named like holon's, such as events. So holon's statements must name the module's
// own schema. They write each table, index and sequence as {name}.
package ownschema

import (
	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/pg/pgdriver"
)

// Qualify puts a schema before the names in braces.
func Qualify(schema, statement string) string {
	return owntables.Qualify(prefixOf(schema), statement)
}

// Qualifier returns a function that removes the braces from a statement, and marks it as holon's own. A request's time line then folds it,
// and on PostgreSQL the role and the search path of its transaction do not affect it. If the module has adopted tables, the function also
// puts the module's own schema before the names in braces.
func Qualifier(db *moduledb.DB) func(statement string) string {
	var prefix string
	if db.Shared() && db.AdoptedSchema() != "" {
		prefix = prefixOf(db.Stats().Server.Schema)
	}
	return func(statement string) string {
		return owntables.Qualify(prefix, statement) + pgdriver.OwnStatementSuffix
	}
}

func prefixOf(schema string) string { return pgx.Identifier{schema}.Sanitize() + "." }
