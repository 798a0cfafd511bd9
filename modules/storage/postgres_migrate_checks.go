package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"

	"holon/modules/storage/internal/portable"
	"holon/modules/storage/postgres"
)

// Names are looked for in the module's schema, and then where psql would look, so that extensions are found. A migration names only tables
// that its schema has, except after IF EXISTS: DROP TABLE IF EXISTS users would drop the table of another application in the schema public.

var (
	ifExists = regexp.MustCompile(`(?is)\bIF\s+EXISTS\b([^;]*)`)
	// sqlName finds a name with its schema, if it has one.
	sqlName = regexp.MustCompile(`(?:"[^"]+"|[\pL_][\pL\d_$]*)(?:\.(?:"[^"]+"|[\pL_][\pL\d_$]*))*`)
)

// selectOthers finds which names lead out of the schema $2, to something that is neither the server's nor an extension's.
const selectOthers = `SELECT coalesce(string_agg(DISTINCT format('%s.%I', space::regnamespace, name), ', '), '') FROM (
		SELECT oid, relname, relnamespace FROM pg_class WHERE relname = ANY($1) AND pg_table_is_visible(oid)
		UNION ALL SELECT oid, typname, typnamespace FROM pg_type WHERE typname = ANY($1) AND pg_type_is_visible(oid)
		UNION ALL SELECT oid, proname, pronamespace FROM pg_proc WHERE proname = ANY($1) AND pg_function_is_visible(oid)
	) AS found (id, name, space)
	WHERE space NOT IN (to_regnamespace($2), 'pg_catalog'::regnamespace) AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = id AND deptype = 'e')`

// meetsOthers reports whether a migration could take something of another application for its own, so that it must see its schema alone.
func (s *postgresMigrator) meetsOthers(ctx context.Context, file, text string) (bool, error) {
	var names []string
	for _, statement := range ifExists.FindAllStringSubmatch(portable.Up(text), -1) {
		for _, name := range sqlName.FindAllString(statement[1], -1) {
			names = append(names, strings.ToLower(name), strings.Trim(name, `"`))
		}
	}
	if len(names) == 0 {
		return false, nil
	}
	var others string
	if err := s.pool.QueryRowContext(ctx, selectOthers, names, quoted(s.schema.name)).Scan(&others); err != nil {
		return false, fmt.Errorf("look for the names in %s: %w", file, err)
	}
	if others != "" {
		s.log.Info("a migration names what another schema has too, so it sees only its own schema", "file", file, "names", others,
			"hint", "if it needs an extension, write that with its schema, as in public.citext")
	}
	return others != "", nil
}

var (
	// storesIn finds the tables that a migration creates, alters or fills, also in the body of a function.
	storesIn = regexp.MustCompile(`(?i)\b(?:TABLE|INTO|SEQUENCE|MATERIALIZED\s+VIEW|RENAME\s+TO)\s+(?:IF\s+NOT\s+EXISTS\s+)?(` + sqlName.String() + `)`)
	// leavesSchema matches a migration after which a name without a schema may be in another one than the module's.
	leavesSchema = regexp.MustCompile(`(?i)search_path|\bSET\s+(LOCAL\s+|SESSION\s+)?SCHEMA\b|\bCREATE\s+SCHEMA\b`)
)

// selectOutside finds the tables and sequences with one of the names $1 that are in no module's schema and belong to no extension.
// A name without a schema counts if $2 is true and the module's schema $3 does not have it.
const selectOutside = `SELECT coalesce(string_agg(DISTINCT format('%I.%I', nspname, relname), ', '), '')
	FROM unnest($1::text[]) AS name, parse_ident(name) AS parts, pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relname = parts[cardinality(parts)] AND relkind IN ('r', 'p', 'm', 'S') AND nspname !~ '^(pg_|information_schema$)'
		AND coalesce(nspname = parts[cardinality(parts) - 1], $2 AND to_regclass(format('%I.%I', $3::text, relname)) IS NULL)
		AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = 'holon_store')
		AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e')`

// warnOutsideSchema names the tables that migrations have put outside the module's schema. It looks at each start, as they stay there.
func (s *postgresMigrator) warnOutsideSchema(ctx context.Context) {
	var names []string
	var unqualified bool
	for _, p := range s.schema.migrations.partsAndModule() {
		files := forServer(p.migrations)
		for _, file := range inOrder(files) {
			text, _ := fs.ReadFile(files, file) // apply has read them all
			up := portable.Up(string(text))
			unqualified = unqualified || leavesSchema.MatchString(up)
			for _, found := range storesIn.FindAllStringSubmatch(up, -1) {
				names = append(names, strings.ToValidUTF8(found[1], "?"))
			}
		}
	}
	var outside string
	if err := s.pool.QueryRowContext(ctx, selectOutside, names, unqualified, s.schema.name).Scan(&outside); err != nil {
		s.log.Warn("cannot check for tables outside the module's schema, which a backup of that schema would leave out", "err", err)
	} else if outside != "" {
		s.log.Warn("migrations use tables outside the module's schema, which a backup of that schema and db copy leave out", "tables", outside,
			"hint", "if they are the module's, move each in a new migration: ALTER TABLE IF EXISTS NAME SET SCHEMA "+quoted(s.schema.name))
	}
}

// bytewiseFile lies beside migrations and names the text columns that must sort by their bytes, as they do in a file: one TABLE.COLUMN
// a line, or TABLE for all of its columns. # begins a comment.
const bytewiseFile = "bytewise.txt"

// sortBytewise gives the columns that a part names the collation "C", unless the database sorts by bytes anyway. It looks at each start.
// A migration would run only once, and a dump takes its record along to a database with another collation.
func (s *postgresMigrator) sortBytewise(ctx context.Context, p part) error {
	list, err := fs.ReadFile(p.migrations, bytewiseFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := postgres.CheckOrder(ctx, s.pool); !errors.Is(err, postgres.ErrCollation) {
		return err
	}
	var names []string
	for line := range strings.Lines(string(list)) {
		line, _, _ = strings.Cut(line, "#")
		names = append(names, strings.Fields(line)...)
	}
	changes, unknown, err := s.schema.collationChanges(ctx, s.pool, names)
	if err != nil {
		return fmt.Errorf("read the collations of columns: %w", err)
	}
	if len(unknown) > 0 { // a later release may have dropped them
		s.log.Warn(bytewiseFile+" names tables or text columns that the schema does not have", "part", p.name, "names", unknown)
	}
	// One table at a time, so that nodes which start at once cannot deadlock. Doing it twice changes nothing.
	for _, table := range slices.Sorted(maps.Keys(changes)) {
		s.progress.doing("changing the collation of table "+table, 0)
		statement := "ALTER TABLE " + quoted(s.schema.name) + "." + quoted(table) + " " + strings.Join(changes[table], ", ")
		if err := s.yielding(ctx, bytewiseFile, func() error { _, err := s.pool.ExecContext(ctx, statement); return err }); err != nil {
			return fmt.Errorf("the database sorts text by a language, so the owner of table %s must run %s: %w", table, statement, err)
		}
	}
	return nil
}
