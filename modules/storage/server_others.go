package storage

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// Names are looked for in the module's schema, and then where psql would look, so that extensions are found. A migration names only tables
// that its schema has, except after IF EXISTS: DROP TABLE IF EXISTS users would drop the table of another application in the schema public.

var (
	gooseDown = regexp.MustCompile(`(?im)^--\s*\+goose\s+Down`)
	ifExists  = regexp.MustCompile(`(?is)\bIF\s+EXISTS\b([^;]*)`)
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
func (s *server) meetsOthers(ctx context.Context, db querier, file, text string) (bool, error) {
	var names []string
	for _, statement := range ifExists.FindAllStringSubmatch(gooseDown.Split(text, 2)[0], -1) {
		for _, name := range sqlName.FindAllString(statement[1], -1) {
			names = append(names, strings.ToLower(name), strings.Trim(name, `"`))
		}
	}
	if len(names) == 0 {
		return false, nil
	}
	var others string
	if err := db.QueryRowContext(ctx, selectOthers, names, quoted(s.schema())).Scan(&others); err != nil {
		return false, fmt.Errorf("look for the names in %s: %w", file, err)
	}
	if others != "" {
		s.db.log.Info("a migration names what another schema has too, so it sees only its own schema", "file", file, "names", others,
			"hint", "if it needs an extension, write that with its schema, as in public.citext")
	}
	return others != "", nil
}
