package pg

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/deploy/migrate"
)

// The search path has the module's schema first and then the server's default schemas, so that extensions are found. A migration
// normally names only tables of its own schema. The exception is IF EXISTS: DROP TABLE IF EXISTS users could drop another
// application's table in the schema public.

// selectForeignObjects lists the tables, types and functions outside the schema $2 to which the names in $1 resolve. It ignores
// objects of PostgreSQL itself and of extensions.
const selectForeignObjects = `SELECT coalesce(string_agg(DISTINCT format('%s.%I', space::regnamespace, name), ', '), '') FROM (
		SELECT oid, relname, relnamespace FROM pg_class WHERE relname = ANY($1) AND pg_table_is_visible(oid)
		UNION ALL SELECT oid, typname, typnamespace FROM pg_type WHERE typname = ANY($1) AND pg_type_is_visible(oid)
		UNION ALL SELECT oid, proname, pronamespace FROM pg_proc WHERE proname = ANY($1) AND pg_function_is_visible(oid)
	) AS found (id, name, space)
	WHERE space NOT IN (to_regnamespace($2), 'pg_catalog'::regnamespace) AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = id AND deptype = 'e')`

// namesInOtherSchemas returns the objects of other applications that a migration could affect by accident, or "". Such a migration must
// run with only the module's schema in the search path.
func namesInOtherSchemas(ctx context.Context, db sqlrows.Querier, schema, up string) (others string, err error) {
	var names []string
	for rest := range sqlscan.NestedWordsOf(up).After("IF EXISTS") {
		for rest = rest.Until(";"); len(rest) > 0; {
			var qualifier, name string
			if qualifier, name, rest = rest.CutName(); qualifier == "" {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return "", nil
	}
	if err := db.QueryRowContext(ctx, selectForeignObjects, names, sqlconn.QuoteName(schema)).Scan(&others); err != nil {
		return "", fmt.Errorf("resolve its names: %w", err)
	}
	return others, nil
}

// selectTablesOutside finds the tables and sequences that migrations have created outside all module schemas. $1 lists their possible
// names, and $4 the schemas of those. Objects of extensions are ignored. An unqualified name counts only if $2 is true and the
// module's schema $3 has no such table.
const selectTablesOutside = `SELECT coalesce(string_agg(DISTINCT format('%I.%I', nspname, relname), ', '), '')
	FROM unnest($1::text[], $4::text[]) AS named (name, schema), pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relname = name AND relkind IN ('r', 'p', 'm', 'S') AND nspname !~ '^(pg_|information_schema$)'
		AND coalesce(nspname = nullif(schema, ''), $2 AND to_regclass(format('%I.%I', $3::text, relname)) IS NULL)
		AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = 'holon_store')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e')`

// warnAboutTablesOutsideSchema logs the tables that migrations have created outside the module's schema. It runs at every start,
// because the tables stay there.
func (m *migrator) warnAboutTablesOutsideSchema(ctx context.Context) {
	var names, schemas []string
	var unqualified bool
	for _, p := range m.schema.migrations.ComponentsAndModule() {
		files := migrate.PostgresMigrations(p.Migrations)
		for _, file := range migrate.SortedMigrations(files) {
			text, _ := fs.ReadFile(files, file) // migrateComponent has already read every file
			words := sqlscan.NestedWordsOf(portable.UpSection(string(text)))
			unqualified = unqualified || words.Has("search_path", "SET SCHEMA", "LOCAL SCHEMA", "SESSION SCHEMA", "CREATE SCHEMA")
			for rest := range words.After("TABLE", "INTO", "SEQUENCE", "MATERIALIZED VIEW", "RENAME TO") {
				schema, name, _ := rest.Skip("IF NOT EXISTS").CutName()
				schemas = append(schemas, schema)
				names = append(names, name)
			}
		}
	}
	var outside string
	if err := m.pool.QueryRowContext(ctx, selectTablesOutside, names, unqualified, m.schema.name, schemas).Scan(&outside); err != nil {
		m.log.Warn("cannot check for tables outside the module's schema, which a backup of that schema would leave out", "err", err)
	} else if outside != "" {
		m.log.Warn("migrations use tables outside the module's schema, which a backup of that schema and db copy leave out", "tables", outside,
			"hint", "if they are the module's, move each in a new migration: ALTER TABLE IF EXISTS NAME SET SCHEMA "+sqlconn.QuoteName(m.schema.name))
	}
}

// selectKeysAcrossSchemas lists the foreign keys into and out of the schema $1, each with the statement that removes it. The manual's
// restore renames a schema to NAME_before, and the keys follow it there. A partition's copy of a key cannot be removed on its own.
// The module's own tables get no schema, because its name depends on the setting database_prefix.
const selectKeysAcrossSchemas = `SELECT format('%s.%I', connamespace::regnamespace, t.relname), format('%s.%I', r.relnamespace::regnamespace, r.relname),
		format('ALTER TABLE %s%I DROP CONSTRAINT IF EXISTS %I', nullif(connamespace::regnamespace::text, quote_ident($1)) || '.', t.relname, conname)
	FROM pg_constraint JOIN pg_class t ON t.oid = conrelid JOIN pg_class r ON r.oid = confrelid
	WHERE contype = 'f' AND conparentid = 0 AND connamespace <> r.relnamespace
		AND ARRAY[connamespace, r.relnamespace] && ARRAY(SELECT oid FROM pg_namespace WHERE nspname IN ($1::text, $1 || '_before')) ORDER BY 3`

// warnAboutKeysAcrossSchemas logs the foreign keys that tie the module to another schema, as a table that was moved out of an
// application keeps its keys.
func (m *migrator) warnAboutKeysAcrossSchemas(ctx context.Context) {
	var from, to, drop string
	err := sqlrows.ForEach(ctx, m.pool, selectKeysAcrossSchemas, []any{m.schema.name}, []any{&from, &to, &drop}, func() {
		m.log.Warn("a foreign key ties the module to another schema, so its data cannot be restored or copied alone", "from", from, "to", to,
			"hint", "once your code does without the key's check and cascades, remove it in a migration: "+drop)
	})
	if err != nil {
		m.log.Warn("cannot check for foreign keys that tie the module to another schema", "err", err)
	}
}

// applyBytewiseCollation makes the text columns listed in the file bytewise.txt sort by bytes, as they do on SQLite. It gives them the
// collation "C", unless the database sorts by bytes anyway.
//
// It runs at every start, and not once as a migration, because a dump may be restored into a database with another collation.
func (m *migrator) applyBytewiseCollation(ctx context.Context, p migrate.Component) error {
	list, err := fs.ReadFile(p.Migrations, migrate.BytewiseFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := postgres.CheckCollation(ctx, m.pool); !errors.Is(err, postgres.ErrCollation) {
		return err
	}
	changes, unknown, err := m.schema.collationChanges(ctx, m.pool, migrate.BytewiseEntries(string(list)))
	if err != nil {
		return fmt.Errorf("read the collations of columns: %w", err)
	}
	if len(unknown) > 0 { // a later release may have dropped them
		m.log.Warn("bytewise.txt names tables or text columns that the schema does not have", "part", p.Name, "names", unknown)
	}
	// Alter one table at a time, so that nodes which start at once cannot deadlock. Repeating the statement is harmless.
	for _, table := range slices.Sorted(maps.Keys(changes)) {
		m.progress.SetStep("changing the collation of table "+table, 0)
		statement := "ALTER TABLE " + sqlconn.QuoteName(m.schema.name) + "." + sqlconn.QuoteName(table) + " " + strings.Join(changes[table], ", ")
		alter := func() error {
			_, err := m.pool.ExecContext(ctx, statement)
			return err
		}
		if err := m.retryWhileBlocked(ctx, migrate.BytewiseFile, alter); err != nil {
			return fmt.Errorf("the database sorts text by a language, so the owner of table %s must run %s: %w", table, statement, err)
		}
	}
	return nil
}
