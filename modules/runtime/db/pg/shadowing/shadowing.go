// Package shadowing finds out whether a module's schema would hide an application's tables from the application's own connections.
// PostgreSQL's default search path begins with the schema that is named like the role.
package shadowing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// ErrHidesTables is wrapped in the error of [Check] for a schema that hides tables.
var ErrHidesTables = errors.New("hides the application's tables")

// selectHides reports whether a role named $1 would search the schema $1 of the owner $2 before the application's tables. A role with
// a search path of its own does not, unless that path has "$user".
const selectHides = `SELECT EXISTS (SELECT FROM pg_roles r WHERE rolname = $1 AND pg_has_role(r.oid, coalesce(nullif($2, '')::name, current_user), 'USAGE')
	AND NOT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE setrole IN (0, r.oid)
		AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) AND setting ~ '^search_path=(?!.*[$]user)')
	AND ($3 OR EXISTS (SELECT FROM pg_class c WHERE relnamespace = to_regnamespace('public') AND relkind IN ('r', 'p', 'v', 'm')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'))))`

// Check returns an error if the schema hides tables, or would once it exists. An empty owner stands for the current role. With
// isAdopting, the database counts as an application's even while it has no tables.
func Check(ctx context.Context, queryRow func(context.Context, string, ...any) *sql.Row, schema, owner string, isAdopting bool) error {
	var hides bool
	if err := queryRow(ctx, selectHides, schema, owner, isAdopting).Scan(&hides); err != nil || !hides {
		return err
	}
	return fmt.Errorf("a schema named %s %w from the role with that name: run ALTER ROLE %s SET search_path = public, "+
		"or set database_prefix before the module's first start", schema, ErrHidesTables, pgx.Identifier{schema}.Sanitize())
}
