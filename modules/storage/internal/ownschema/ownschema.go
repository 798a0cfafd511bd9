// Package ownschema keeps holon's own SQL away from the tables that a module has adopted. The search path of such a module begins with
// the adopted schema, and that schema may have tables named like holon's, such as events. So holon's statements must name the module's
// own schema.
package ownschema

import (
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"holon/modules/storage"
	"holon/modules/storage/internal/pgdriver"
)

// ownName matches the places where the SQL of the event log, the schedules and the stored replies names a table, an index or a
// sequence. A new table of these components must be added here, unless its name begins with holon_.
var ownName = regexp.MustCompile(`(\b(?:FROM|INTO|UPDATE|JOIN|TABLE)\s+)` +
	`(events|deliveries|delivery_ids|inbox|forgotten|listening|caught_up|resumed|dropped|timers|relays|desk_changes|` +
	`schedules|schedule_keepers|stored_replies|holon_\w+)\b` +
	`|(')(events_pkey|delivery_ids)\b`)

// Qualify puts a schema before the names of holon's tables.
func Qualify(schema, statement string) string {
	return ownName.ReplaceAllString(statement, "${1}${3}"+strings.ReplaceAll(pgx.Identifier{schema}.Sanitize(), "$", "$$")+".${2}${4}")
}

// Qualifier returns a function that marks a statement as holon's own. A request's time line then folds it, and on PostgreSQL the role and
// the search path of its transaction do not affect it. If the module has adopted tables, the function also puts the module's own schema
// before the names of holon's tables.
func Qualifier(db *storage.DB) func(statement string) string {
	if !db.Shared() {
		return func(statement string) string { return statement + pgdriver.OwnStatementSuffix }
	}
	schema := db.Stats().Server.Schema
	return func(statement string) string {
		if db.AdoptedSchema() != "" {
			statement = Qualify(schema, statement)
		}
		return statement + pgdriver.OwnStatementSuffix
	}
}
