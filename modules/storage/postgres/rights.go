package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// rightsInSchema says whether role $1 may use schema $2, all rows of its tables, and its sequences. CREATE is needed only as long as it has no tables.
const rightsInSchema = `SELECT
	has_schema_privilege($1::name, n.oid, 'USAGE')
		AND (has_schema_privilege($1::name, n.oid, 'CREATE') OR EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid)),
	NOT EXISTS (SELECT FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS needed
		WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT has_table_privilege($1::name, c.oid, needed)),
	NOT EXISTS (SELECT FROM pg_class c WHERE relnamespace = n.oid
		AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege($1::name, c.oid, 'USAGE, UPDATE') END)
	FROM pg_namespace n WHERE nspname = $2`

// checkRights returns an error with the statements that a role lacks to run a node. It grants nothing itself: the schemas may be another program's.
func checkRights(ctx context.Context, db *sql.DB, role, database string, schemas []string) error {
	var missing []string
	need := func(has bool, grant string) {
		if !has {
			missing = append(missing, "GRANT "+grant+" TO "+quote(role)+";")
		}
	}
	var login, connect bool
	err := db.QueryRowContext(ctx, `SELECT rolcanlogin, has_database_privilege(oid, current_database(), 'CONNECT') FROM pg_roles WHERE rolname = $1`,
		role).Scan(&login, &connect)
	if err != nil {
		return fmt.Errorf("read the rights of role %s: %w", role, err)
	}
	if !login {
		missing = append(missing, "ALTER ROLE "+quote(role)+" LOGIN;")
	}
	need(connect, "CONNECT ON DATABASE "+quote(database))
	for _, schema := range schemas {
		var usage, tables, sequences bool
		if err := db.QueryRowContext(ctx, rightsInSchema, role, schema).Scan(&usage, &tables, &sequences); err != nil {
			return fmt.Errorf("read the rights of role %s in schema %s: %w", role, schema, err)
		}
		need(usage, "USAGE, CREATE ON SCHEMA "+quote(schema))
		need(tables, "SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "+quote(schema))
		need(sequences, "USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA "+quote(schema))
	}
	if len(missing) > 0 {
		return fmt.Errorf("role %s cannot use what is there already. If that is this program's, its owner can run:\n    %s", role, strings.Join(missing, "\n    "))
	}
	return nil
}
