package pg

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

// moduleSchema is a module's schema in a PostgreSQL database. It names the schema's tables, and queries the catalog about them.
type moduleSchema struct {
	database     postgres.Config
	module, name string
	// owner is the module name that must be stored in the schema's table holon_store. During `holon db copy` it ends in
	// unfinishedCopySuffix.
	owner string
	// adopted is the schema of the tables that the module has adopted, or "".
	adopted    string
	migrations *migrate.Set
	// stopsOlderNodes is moduledb.Server.StopsOlderNodes.
	stopsOlderNodes bool
}

// table returns the quoted, schema-qualified name of a table.
func (s *moduleSchema) table(name string) string {
	return sqlconn.QuoteName(s.name) + "." + sqlconn.QuoteName(name)
}

// migrationOptions returns the session settings for changing the schema. Such a session has no time limit, except when it waits for a
// lock.
func (s *moduleSchema) migrationOptions() postgres.SessionOptions {
	name := presence.ApplicationName(s.name, "schema")
	return postgres.SessionOptions{Schema: s.name, Name: name, Loose: true, Patient: true, LockTimeout: migrationLockTimeout}
}

// A migration that breaks older releases must not run while such a release uses the database. On SQLite that is certain, because only
// one process opens the file. On PostgreSQL the migrating node first saves the release requirement, and then migrates only if no other
// node has a lease. Every node reads the requirements when it renews its lease. So at least one of the two nodes sees the other, at no
// cost to writes.

// releaseRequirements reads the conditions that a binary must meet to write to the schema.
func (s *moduleSchema) releaseRequirements(ctx context.Context, db sqlrows.Querier) ([]migrate.Requirement, error) {
	return migrate.ReadRequirements(ctx, db, s.table("holon_needs"), s.database.Where(), s.module)
}

// checkReleaseMayWrite returns a *NewerStoreError if the schema requires a later release.
func (s *moduleSchema) checkReleaseMayWrite(ctx context.Context, db sqlrows.Querier) error {
	requirements, err := s.releaseRequirements(ctx, db)
	if err != nil {
		return err
	}
	return s.migrations.CheckReleaseMayWrite(requirements, s.migrations.LatestMigrationVersions())
}

// olderNodesError reports that a migration has to wait, because it would break nodes of an older release that still use the schema.
type olderNodesError struct{ nodes string }

func (e *olderNodesError) Error() string { return "nodes of an older release are running: " + e.nodes }

// checkNoNodeUsesSchema returns an *olderNodesError if any node has the module open. A node that is still starting, or is copying data,
// does not count.
func (s *moduleSchema) checkNoNodeUsesSchema(ctx context.Context, db sqlrows.Querier) error {
	nodes, err := presence.NodesUsingSchema(ctx, db, s.name)
	if err == nil && len(nodes) > 0 {
		return &olderNodesError{strings.Join(presence.DistinctNodeNames(nodes), ", ")}
	}
	return err
}

// lockHolders lists the client transactions that hold a table lock in the schema. It maps each transaction ID to a description. If
// onlyAmong is not nil, lockHolders lists only transactions that are also in that map.
func (s *moduleSchema) lockHolders(ctx context.Context, db sqlrows.Querier, onlyAmong map[string]string) (map[string]string, error) {
	const query = `SELECT virtualtransaction, format('process %s of role %s (%s) on %s', pid, usename,
			coalesce(nullif(application_name, ''), 'unnamed'), string_agg(DISTINCT relname::text, ', '))
		FROM pg_locks JOIN pg_stat_activity USING (pid) JOIN pg_class c ON c.oid = relation
		WHERE granted AND database = datid AND datname = current_database() AND usename IS NOT NULL AND pid <> pg_backend_pid()
			AND relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p', 'v', 'm')
		GROUP BY virtualtransaction, pid, usename, application_name`
	found := make(map[string]string)
	var id, description string
	err := sqlrows.ForEach(ctx, db, query, []any{sqlconn.QuoteName(s.name)}, []any{&id, &description}, func() {
		if _, listed := onlyAmong[id]; listed || onlyAmong == nil {
			found[id] = description
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the transactions that hold locks: %w", err)
	}
	return found, nil
}

// dropInvalidIndexes cleans up after an interrupted CREATE INDEX CONCURRENTLY in the given migration. Such a statement leaves an
// invalid index. The next attempt would then fail, or with IF NOT EXISTS would succeed without a usable index.
func (s *moduleSchema) dropInvalidIndexes(ctx context.Context, db *sql.DB, migration string) error {
	var names string
	err := db.QueryRowContext(ctx, `SELECT coalesce(string_agg(relname::text, ' '), '') FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE relnamespace = to_regnamespace($1) AND relkind = 'i' AND NOT indisvalid`, sqlconn.QuoteName(s.name)).Scan(&names)
	if err != nil {
		return fmt.Errorf("list invalid indexes: %w", err)
	}
	for rest := range sqlscan.WordsOf(migration).After("INDEX CONCURRENTLY") {
		_, name, rest := rest.Skip("IF NOT EXISTS").CutName()
		if !rest.Begins("ON") || !slices.Contains(strings.Fields(names), name) {
			continue
		}
		if _, err := db.ExecContext(ctx, `DROP INDEX CONCURRENTLY IF EXISTS `+s.table(name)); err != nil {
			return fmt.Errorf("drop the invalid index %s: %w", name, err)
		}
	}
	return nil
}

// collationChanges returns the ALTER clauses, by table, for the named columns that still have the database's default collation. It
// also returns the names that match no text column.
func (s *moduleSchema) collationChanges(ctx context.Context, pool *sql.DB, names []string) (changes map[string][]string, unknown []string, err error) {
	const query = `SELECT c.relname::text, a.attname::text, format_type(a.atttypid, a.atttypmod), l.collprovider = 'd'
		FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_attribute a ON a.attrelid = c.oid
			JOIN pg_collation l ON l.oid = a.attcollation
		WHERE n.nspname = $1 AND c.relkind IN ('r', 'p') AND NOT a.attisdropped ORDER BY a.attnum`
	changes, unknown = make(map[string][]string), slices.Clone(names)
	var table, column, typ string
	var hasDefaultCollation bool
	err = sqlrows.ForEach(ctx, pool, query, []any{s.name}, []any{&table, &column, &typ, &hasDefaultCollation}, func() {
		matches := func(name string) bool { return name == table || name == table+"."+column }
		if unknown = slices.DeleteFunc(unknown, matches); hasDefaultCollation && slices.ContainsFunc(names, matches) {
			changes[table] = append(changes[table], "ALTER "+sqlconn.QuoteName(column)+" TYPE "+typ+` COLLATE "C"`)
		}
	})
	return changes, unknown, err
}

// loadUniqueKeys adds the unique indexes of the module's tables to uniqueKeys, except those on expressions.
func (s *moduleSchema) loadUniqueKeys(ctx context.Context, db sqlrows.Querier) error {
	const query = `SELECT nspname::text, i.relname::text, lower(format('%s(%s)', (SELECT relname FROM pg_class WHERE oid = indrelid),
			(SELECT string_agg(attname, ', ' ORDER BY k) FROM generate_series(0, indnkeyatts - 1) AS k, pg_attribute WHERE (attrelid, attnum) = (indrelid, indkey[k]))))
		FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_namespace n ON n.oid = relnamespace
		WHERE nspname IN ($1, $2) AND indisunique AND indexprs IS NULL`
	var schema, index, key string
	return sqlrows.ForEach(ctx, db, query, []any{s.name, s.adopted}, []any{&schema, &index, &key}, func() { uniqueKeys.Store([2]string{schema, index}, key) })
}

// GrantError reports that the node's database role lacks a privilege in a module's schema.
type GrantError struct {
	Module, Where string
	// Grant is the SQL that grants the missing privileges.
	Grant string
	// Err is the server's error; it may be nil.
	Err error
}

// Error includes the SQL that an administrator must run.
func (e *GrantError) Error() string {
	why := ""
	if e.Err != nil {
		why = " (" + e.Err.Error() + ")"
	}
	return fmt.Sprintf("this role lacks rights for module %s in the database at %s%s: have an administrator run %s", e.Module, e.Where, why, e.Grant)
}

// Unwrap returns the server's error.
func (e *GrantError) Unwrap() error { return e.Err }

// grantStatements holds the SQL that grants the role the privileges that it lacks in the schema. A field is empty if none are missing.
type grantStatements struct {
	// forRows grants reading and writing rows, and forMigrations grants changing the schema.
	forRows, forMigrations string
}

// missingGrants queries the catalog for the privileges that the node's role lacks in the schema.
func (s *moduleSchema) missingGrants(ctx context.Context, db sqlrows.Querier) (g grantStatements, err error) {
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
		FROM pg_namespace n WHERE nspname = $1`, s.name).Scan(&g.forRows, &g.forMigrations)
	return g, err
}

// copyGrants gives every database role the same privileges on a new table as on holon's existing table holon_store. Without this, only
// the role that created the new table could use it. Even the schema's owner would be locked out.
func (s *moduleSchema) copyGrants(ctx context.Context, tx sqlconn.DBTX, table string) error {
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

// explainPermissionError converts "permission denied" and "must be owner" (42501) into a *GrantError, if it can find the missing
// privilege.
func (s *moduleSchema) explainPermissionError(ctx context.Context, db sqlrows.Querier, err error) error {
	if sqlState(err) != "42501" || pgdriver.IsHiddenByPolicy(err) {
		return err
	}
	switch g, queryErr := s.missingGrants(ctx, db); {
	case queryErr != nil || g == grantStatements{}:
		return err
	case g.forRows != "":
		return &GrantError{Module: s.module, Where: s.database.Where(), Grant: g.forRows, Err: err}
	default:
		return &GrantError{Module: s.module, Where: s.database.Where(), Grant: g.forMigrations,
			Err: fmt.Errorf("%w; this release changes the schema, so one start as its owner is enough too", err)}
	}
}

// schemaInfo describes the current state of a module's schema. usable reports whether the role has the USAGE privilege on it.
type schemaInfo struct {
	exists, usable bool
	tables         []string
	// replacedSchema is the name of the module's latest retired schema, left from copying its data to SQLite. createGrant is the GRANT
	// statement that would allow the role to create a schema. Each field is empty if it does not apply.
	replacedSchema, createGrant string
	// owner is the name of the module whose data the schema holds, and storeID is the ID of that data. Both are empty before a node
	// has used the schema.
	owner, storeID string
	programs       []string
}

func (s schemaInfo) hasTable(table string) bool { return slices.Contains(s.tables, table) }

// inspectSchema reads the state of a schema. It qualifies every table name, because the search path also covers the schemas of other
// applications.
func inspectSchema(ctx context.Context, db sqlrows.Querier, schema string) (info schemaInfo, err error) {
	var tables, programs string
	truncated := schema[:min(len(schema), maxReplacedNameLength)] // earlier releases truncated the name of a replaced schema without a checksum
	err = db.QueryRowContext(ctx, `SELECT n.oid IS NOT NULL, coalesce(has_schema_privilege(n.oid, 'USAGE'), false),
			(SELECT coalesce(string_agg(relname::text, '/'), '') FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p')),
			(SELECT coalesce(max(nspname::text), '') FROM pg_namespace WHERE starts_with(nspname, $2) OR starts_with(nspname, $3)),
			CASE WHEN has_database_privilege(current_database(), 'CREATE') THEN ''
				ELSE format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user) END
		FROM (VALUES (1)) AS one LEFT JOIN pg_namespace n ON nspname = $1`, schema, ReplacedSchema(schema, store.ReplacedPrefix), ReplacedSchema(truncated, store.ReplacedPrefix)).
		Scan(&info.exists, &info.usable, &tables, &info.replacedSchema, &info.createGrant)
	info.tables = strings.FieldsFunc(tables, func(r rune) bool { return r == '/' })
	if err == nil && info.hasTable("holon_store") {
		err = db.QueryRowContext(ctx, `SELECT coalesce(max(module), ''), coalesce(max(store_id), '') FROM `+sqlconn.QuoteName(schema)+`.holon_store`).
			Scan(&info.owner, &info.storeID)
		info.owner, _, _ = strings.Cut(info.owner, migrate.ReleaseSeparator)
	}
	if err == nil && info.hasTable(programsTable) {
		err = db.QueryRowContext(ctx, `SELECT coalesce(string_agg(program, chr(10) ORDER BY program), '') FROM `+sqlconn.QuoteName(schema)+`.`+programsTable).
			Scan(&programs)
		info.programs = strings.FieldsFunc(programs, func(r rune) bool { return r == '\n' })
	}
	if err != nil {
		return info, fmt.Errorf("inspect schema %s: %w", schema, err)
	}
	return info, nil
}

// tableExists reports whether a table exists. name must be schema-qualified.
func tableExists(ctx context.Context, db sqlrows.Querier, name string) (exists bool, err error) {
	err = db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, name).Scan(&exists)
	return exists, err
}

// protection returns the check of the module's tables against its tenants.
func (s *moduleSchema) protection() tenantProtection {
	return tenantProtection{migrations: s.migrations, schemas: []string{s.name, s.adopted}}
}
