package storage

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"holon/modules/storage/internal/presence"
	"holon/modules/storage/postgres"
)

// postgresSchema is a module's schema in a PostgreSQL database. It names the schema's tables, and queries the catalog about them.
type postgresSchema struct {
	where        postgres.Config
	module, name string
	// owner is whom the schema must belong to.
	owner      string
	migrations *migrationSet
}

// table returns the name of a table in the schema, as SQL takes it.
func (s *postgresSchema) table(name string) string { return quoted(s.name) + "." + quoted(name) }

// migrating is the role of what changes the schema. Only its wait for a lock has a limit.
func (s *postgresSchema) migrating() postgres.Role {
	name := presence.SessionName(s.name, "schema")
	return postgres.Role{Schema: s.name, Name: name, Loose: true, Patient: true, LockTimeout: migrationLockTimeout}
}

// A file has one process, so an older release has stopped before a breaking migration runs. On a server the migrating node sees to that:
// it notes the demand, and then runs the migration only if no other node has a lease. A node reads the demands whenever it has renewed
// its lease. So one of the two always sees the other, and a write pays nothing for it.

// needs returns what the schema demands.
func (s *postgresSchema) needs(ctx context.Context, db querier) ([]need, error) {
	return readNeeds(ctx, db, s.table("holon_needs"), s.where.Where(), s.module)
}

// checkNeeds refuses a schema that needs a later binary than this one.
func (s *postgresSchema) checkNeeds(ctx context.Context, db querier) error {
	needs, err := s.needs(ctx, db)
	if err != nil {
		return err
	}
	return s.migrations.checkNeeds(needs)
}

// olderNodesError says that nodes which lack a breaking migration use the schema.
type olderNodesError struct{ nodes string }

func (e *olderNodesError) Error() string { return "nodes of an older release are running: " + e.nodes }

// checkUnused returns an *olderNodesError if a node has the module open. Those that only start or copy do not count.
func (s *postgresSchema) checkUnused(ctx context.Context, db querier) error {
	nodes, err := presence.Nodes(ctx, db, s.name)
	if err == nil && len(nodes) > 0 {
		return &olderNodesError{strings.Join(presence.Names(nodes), ", ")}
	}
	return err
}

// holders describes the transactions of clients that have locks in the schema, by their ids. Unless among is nil, only those count that
// are in it.
func (s *postgresSchema) holders(ctx context.Context, db querier, among map[string]string) (map[string]string, error) {
	const query = `SELECT virtualtransaction, format('process %s of role %s (%s) on %s', pid, usename,
			coalesce(nullif(application_name, ''), 'unnamed'), string_agg(DISTINCT relname::text, ', '))
		FROM pg_locks JOIN pg_stat_activity USING (pid) JOIN pg_class c ON c.oid = relation
		WHERE granted AND database = datid AND datname = current_database() AND usename IS NOT NULL AND pid <> pg_backend_pid()
			AND relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p', 'v', 'm')
		GROUP BY virtualtransaction, pid, usename, application_name`
	found := make(map[string]string)
	var id, who string
	err := forEachRow(ctx, db, query, []any{quoted(s.name)}, []any{&id, &who}, func() {
		if _, was := among[id]; was || among == nil {
			found[id] = who
		}
	})
	if err != nil {
		return nil, fmt.Errorf("look for transactions that hold locks: %w", err)
	}
	return found, nil
}

// dropInvalid drops the indexes that an interrupted run of a migration has left invalid. With them, the next run would fail, or with
// IF NOT EXISTS succeed without a usable index.
func (s *postgresSchema) dropInvalid(ctx context.Context, db *sql.DB, migration string) error {
	var names string
	err := db.QueryRowContext(ctx, `SELECT coalesce(string_agg(relname::text, ' '), '') FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE relnamespace = to_regnamespace($1) AND relkind = 'i' AND NOT indisvalid`, quoted(s.name)).Scan(&names)
	if err != nil {
		return fmt.Errorf("look for invalid indexes: %w", err)
	}
	for name := range strings.FieldsSeq(names) {
		if !regexp.MustCompile(`(?i)INDEX\s+CONCURRENTLY\s+(IF\s+NOT\s+EXISTS\s+)?"?` + regexp.QuoteMeta(name) + `"?\s+ON\b`).MatchString(migration) {
			continue
		}
		if _, err := db.ExecContext(ctx, `DROP INDEX CONCURRENTLY IF EXISTS `+s.table(name)); err != nil {
			return fmt.Errorf("drop the invalid index %s: %w", name, err)
		}
	}
	return nil
}

// collationChanges returns, by table, the clauses for the named columns that have the database's collation, and the names that match no column.
func (s *postgresSchema) collationChanges(ctx context.Context, pool *sql.DB, names []string) (changes map[string][]string, unknown []string, err error) {
	const query = `SELECT c.relname::text, a.attname::text, format_type(a.atttypid, a.atttypmod), l.collprovider = 'd'
		FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_attribute a ON a.attrelid = c.oid
			JOIN pg_collation l ON l.oid = a.attcollation
		WHERE n.nspname = $1 AND c.relkind IN ('r', 'p') AND NOT a.attisdropped ORDER BY a.attnum`
	changes, unknown = make(map[string][]string), slices.Clone(names)
	var table, column, typ string
	var ofDatabase bool
	err = forEachRow(ctx, pool, query, []any{s.name}, []any{&table, &column, &typ, &ofDatabase}, func() {
		matches := func(name string) bool { return name == table || name == table+"."+column }
		if unknown = slices.DeleteFunc(unknown, matches); ofDatabase && slices.ContainsFunc(names, matches) {
			changes[table] = append(changes[table], "ALTER "+quoted(column)+" TYPE "+typ+` COLLATE "C"`)
		}
	})
	return changes, unknown, err
}

// GrantError says that the node's role lacks a right in a module's schema.
type GrantError struct {
	Module, Where string
	// Grant is the SQL that gives the role what it lacks.
	Grant string
	// Err is the server's error; it may be nil.
	Err error
}

// Error names the statement.
func (e *GrantError) Error() string {
	why := ""
	if e.Err != nil {
		why = " (" + e.Err.Error() + ")"
	}
	return fmt.Sprintf("this role lacks rights for module %s in the database at %s%s: have an administrator run %s", e.Module, e.Where, why, e.Grant)
}

// Unwrap returns the server's error.
func (e *GrantError) Unwrap() error { return e.Err }

// grants are the statements for the rights that the role lacks in the schema, "" where it lacks none.
type grants struct {
	// use is for working with the rows, and change for running migrations.
	use, change string
}

func (s *postgresSchema) missingGrants(ctx context.Context, db querier) (g grants, err error) {
	err = db.QueryRowContext(ctx, `SELECT concat_ws('; ',
			CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN format('GRANT USAGE ON SCHEMA %I TO %I', nspname, current_user) END,
			(SELECT format('GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA %I TO %I', nspname, current_user)
				FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS privilege
				WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT has_table_privilege(c.oid, privilege) LIMIT 1),
			(SELECT format('GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA %I TO %I', nspname, current_user)
				FROM pg_class c, unnest('{USAGE,SELECT}'::text[]) AS privilege
				WHERE relnamespace = n.oid AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege(c.oid, privilege) END
					AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'i') LIMIT 1)),
		concat_ws('; ',
			CASE WHEN NOT has_schema_privilege(n.oid, 'CREATE') THEN format('GRANT CREATE ON SCHEMA %I TO %I', nspname, current_user) END,
			(SELECT string_agg(DISTINCT format('GRANT %s TO %I', relowner::regrole, current_user), '; ')
				FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p') AND NOT pg_has_role(relowner, 'USAGE')))
		FROM pg_namespace n WHERE nspname = $1`, s.name).Scan(&g.use, &g.change)
	return g, err
}

// grantAsStore gives each role the rights on a new table that it has on holon_store. Otherwise the role that starts a new release first
// would lock all others out, also the schema's owner.
func (s *postgresSchema) grantAsStore(ctx context.Context, tx DBTX, table string) error {
	var statements string
	err := tx.QueryRowContext(ctx, `SELECT coalesce(string_agg(format('GRANT %s ON %s TO %s', privilege_type, $2::text,
			CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END), '; '), '')
		FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) WHERE oid = to_regclass($1)`,
		s.table("holon_store"), s.table(table)).Scan(&statements)
	if err == nil && statements != "" {
		_, err = tx.ExecContext(ctx, statements)
	}
	return err
}

// explainDenied turns "permission denied" and "must be owner" into a *GrantError, if it finds the right that is missing.
func (s *postgresSchema) explainDenied(ctx context.Context, db querier, err error) error {
	if sqlState(err) != "42501" {
		return err
	}
	switch g, unknown := s.missingGrants(ctx, db); {
	case unknown != nil || g == grants{}:
		return err
	case g.use != "":
		return &GrantError{Module: s.module, Where: s.where.Where(), Grant: g.use, Err: err}
	default:
		return &GrantError{Module: s.module, Where: s.where.Where(), Grant: g.change,
			Err: fmt.Errorf("%w; this release changes the schema, so one start as its owner is enough too", err)}
	}
}

// found is what a database has of a module.
type found struct {
	schema, usable bool
	tables         []string
	// replaced is the last schema whose data was moved to files, and grant the SQL that the role needs to create a schema; "" for none.
	replaced, grant string
	// owner and storeID are empty before a node has used the schema.
	owner, storeID string
	programs       []string
}

func (f found) has(table string) bool { return slices.Contains(f.tables, table) }

// find reads what a schema holds. It names the schema everywhere: the search path goes on to the schemas of other applications.
func find(ctx context.Context, db querier, schema string) (f found, err error) {
	var tables, programs string
	cut := schema[:min(len(schema), maxReplaced)] // earlier releases named a replaced schema so
	err = db.QueryRowContext(ctx, `SELECT n.oid IS NOT NULL, coalesce(has_schema_privilege(n.oid, 'USAGE'), false),
			(SELECT coalesce(string_agg(relname::text, '/'), '') FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p')),
			(SELECT coalesce(max(nspname::text), '') FROM pg_namespace WHERE starts_with(nspname, $2) OR starts_with(nspname, $3)),
			CASE WHEN has_database_privilege(current_database(), 'CREATE') THEN ''
				ELSE format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user) END
		FROM (VALUES (1)) AS one LEFT JOIN pg_namespace n ON nspname = $1`, schema, ReplacedSchema(schema, ReplacedPrefix), ReplacedSchema(cut, ReplacedPrefix)).
		Scan(&f.schema, &f.usable, &tables, &f.replaced, &f.grant)
	f.tables = strings.FieldsFunc(tables, func(r rune) bool { return r == '/' })
	if err == nil && f.has("holon_store") {
		err = db.QueryRowContext(ctx, `SELECT coalesce(max(module), ''), coalesce(max(store_id), '') FROM `+quoted(schema)+`.holon_store`).
			Scan(&f.owner, &f.storeID)
		f.owner, _, _ = strings.Cut(f.owner, ofRelease)
	}
	if err == nil && f.has(programsTable) {
		err = db.QueryRowContext(ctx, `SELECT coalesce(string_agg(program, chr(10) ORDER BY program), '') FROM `+quoted(schema)+`.`+programsTable).
			Scan(&programs)
		f.programs = strings.FieldsFunc(programs, func(r rune) bool { return r == '\n' })
	}
	if err != nil {
		return f, fmt.Errorf("look at schema %s: %w", schema, err)
	}
	return f, nil
}

// hasTable takes a name with the schema in it.
func hasTable(ctx context.Context, db querier, name string) (there bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, name).Scan(&there)
	return there, err
}
