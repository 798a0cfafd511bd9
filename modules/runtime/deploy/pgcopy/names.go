package pgcopy

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// These begin the names that a live schema and a copy have in the transaction, if they do not have the schema's own.
const (
	livePrefix = "holon_live_"
	copyPrefix = "holon_trial_"
)

func uniqueName(prefix string) string { return prefix + strings.ToLower(rand.Text()[:12]) }

// maxNameLength is the length at which PostgreSQL cuts a name off.
const maxNameLength = 63

// possibleNames returns each word once, as a name for the catalog.
func possibleNames(words []string) []string {
	all := make([]string, len(words))
	for i, word := range words {
		all[i] = strings.ToValidUTF8(word[:min(len(word), maxNameLength)], "")
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// schema is a schema with a copy. name is what SQL calls it. live and copy are names in the catalog, and one of them equals name.
type schema struct {
	name, live, copy string
	isWhole          bool
}

// names leads each name in SQL to the copy, unless it belongs to a live object that has no copy.
type names struct {
	tx          *sql.Tx
	defaultPath []string
	schemas     []schema
	// originals has the IDs of the live objects that have a copy.
	originals []int64
}

func newNames(ctx context.Context, tx *sql.Tx) (*names, error) {
	n := &names{tx: tx, originals: []int64{}}
	var err error
	n.defaultPath, err = n.currentPath(ctx)
	return n, err
}

// find returns the schema that has a name in SQL or in the catalog, or nil if that has no copy.
func (n *names) find(name string) *schema {
	for i, s := range n.schemas {
		if name == s.name || name == s.live || name == s.copy {
			return &n.schemas[i]
		}
	}
	return nil
}

func (n *names) copyOf(name string) string {
	if s := n.find(name); s != nil {
		return s.copy
	}
	return name
}

// copiesOf returns the IDs of some relations, and the qualified names of their copies.
func (n *names) copiesOf(relations []relation) (ids []int64, copies []string) {
	for _, r := range relations {
		ids = append(ids, r.id)
		copies = append(copies, sqlconn.QuoteName(n.copyOf(r.schema))+"."+sqlconn.QuoteName(r.name))
	}
	return ids, copies
}

func (n *names) partlyCopied() (all []string) {
	for _, s := range n.schemas {
		if !s.isWhole {
			all = append(all, s.name)
		}
	}
	return all
}

// addSchema creates an empty copy of a schema, unless it has one. The copy of a whole schema takes its name, if the role may rename that.
func (n *names) addSchema(ctx context.Context, name string, isWhole bool) error {
	if n.find(name) != nil {
		return nil
	}
	const selectOwner = `SELECT count(*) > 0, coalesce(bool_and(pg_has_role(nspowner, 'USAGE')), true) FROM pg_namespace WHERE nspname = $1`
	var exists, isOwn bool
	if err := n.tx.QueryRowContext(ctx, selectOwner, name).Scan(&exists, &isOwn); err != nil {
		return err
	}
	s := schema{name: name, live: name, copy: uniqueName(copyPrefix), isWhole: isWhole}
	if isWhole && isOwn {
		s.live = uniqueName(livePrefix)
		s.copy = name
	}
	n.schemas = append(n.schemas, s)
	if exists && s.live != name {
		if err := n.renameInCatalog(ctx, name, s.live); err != nil {
			return err
		}
	}
	const create = `CREATE SCHEMA %[1]s; GRANT ALL ON SCHEMA %[1]s TO PUBLIC` // for SET ROLE and OWNER TO; no other session ever sees it
	return exec(ctx, n.tx, fmt.Sprintf(create, sqlconn.QuoteName(s.copy)))
}

func (n *names) renameInCatalog(ctx context.Context, from, to string) error {
	return exec(ctx, n.tx, `ALTER SCHEMA `+sqlconn.QuoteName(from)+` RENAME TO `+sqlconn.QuoteName(to))
}

func (n *names) rename(ctx context.Context, from, to string) error {
	s := n.find(from)
	err := n.renameInCatalog(ctx, s.copy, to)
	s.name = to
	s.copy = to
	return err
}

func (n *names) list(ctx context.Context, query string, args ...any) (all []string, err error) {
	var name string
	err = sqlrows.ForEach(ctx, n.tx, query, args, []any{&name}, func() { all = append(all, name) })
	return all, err
}

func (n *names) currentPath(ctx context.Context) ([]string, error) {
	return n.list(ctx, `SELECT unnest(current_schemas(false))::text`)
}

// setPath sets the search path. Each copy comes before its live schema, which is left out if it is among hidden.
func (n *names) setPath(ctx context.Context, path, hidden []string) error {
	var quoted []string
	for _, name := range path {
		quoted = append(quoted, sqlconn.QuoteName(n.copyOf(name)))
		if s := n.find(name); s != nil && !slices.Contains(hidden, s.live) {
			quoted = append(quoted, sqlconn.QuoteName(s.live))
		}
	}
	_, err := n.tx.ExecContext(ctx, `SELECT set_config('search_path', $1, true)`, strings.Join(quoted, ", "))
	return err
}

// selectUncovered lists the schemas in which one of the words $1 finds an original, because its copy was dropped or renamed. $2 has the
// originals.
const selectUncovered = `SELECT nspname::text FROM pg_namespace WHERE oid IN (
	SELECT relnamespace FROM pg_class LEFT JOIN pg_index ON indexrelid = oid
		WHERE relname = ANY($1) AND coalesce(indrelid, oid) = ANY($2::bigint[]) AND pg_table_is_visible(oid)
	UNION SELECT typnamespace FROM pg_type WHERE typname = ANY($1) AND oid = ANY($2::bigint[]) AND pg_type_is_visible(oid)
	UNION SELECT pronamespace FROM pg_proc WHERE proname = ANY($1) AND oid = ANY($2::bigint[]) AND pg_function_is_visible(oid))`

// preparePath adapts the search path, which the last statement may have set, so that a statement finds no original.
func (n *names) preparePath(ctx context.Context, statement string) error {
	path, err := n.currentPath(ctx)
	if err != nil {
		return err
	}
	if err := n.setPath(ctx, path, nil); err != nil {
		return err
	}
	hidden, err := n.list(ctx, selectUncovered, possibleNames(usedWords(statement)), n.originals)
	if err != nil || hidden == nil {
		return err
	}
	return n.setPath(ctx, path, hidden)
}

// usedWords returns the words of a statement, without the names of what it creates. A table that is built anew may need an extension
// from the live schema.
func usedWords(statement string) []string {
	words := sqlscan.NestedWordsOf(statement)
	var created []string
	for rest := range words.After("CREATE", "CONSTRAINT") {
		rest = rest.Skip("OR REPLACE", "UNIQUE", "UNLOGGED", "MATERIALIZED")
		rest = rest.Skip("TABLE", "VIEW", "INDEX", "TYPE", "DOMAIN", "FUNCTION", "PROCEDURE", "IF NOT EXISTS")
		_, name, _ := rest.CutName()
		created = append(created, name)
	}
	return slices.DeleteFunc(words, func(word string) bool { return slices.Contains(created, word) })
}

// redirect replaces the schema of each qualified name in a statement with the one that has the object.
func (n *names) redirect(ctx context.Context, statement string) (string, error) {
	tokens := sqlscan.NestedTokens(statement)
	for i := len(tokens) - 3; i >= 0; i-- { // from the end, so that the offsets stay right
		qualifier := tokens[i]
		if tokens[i+1].Text != "." {
			continue
		}
		s := n.find(sqlscan.Name(qualifier.Text))
		if s == nil {
			continue
		}
		home, err := n.homeOf(ctx, s, tokens, i)
		if err != nil {
			return "", err
		}
		if home != s.name {
			statement = statement[:qualifier.Start] + home + statement[qualifier.Start+len(qualifier.Text):]
		}
	}
	return statement, nil
}

// redirectPathOfFunction adapts the search path in a result of pg_get_functiondef, as setPath does.
func (n *names) redirectPathOfFunction(definition string) string {
	const clause = "\n SET search_path TO '"
	before, rest, hasPath := strings.Cut(definition, clause)
	if !hasPath {
		return definition
	}
	path, after, _ := strings.Cut(rest, "'\n")
	entries := strings.Split(path, "', '")
	for i, name := range entries {
		if s := n.find(name); s != nil {
			entries[i] = s.copy + "', '" + s.live
		}
	}
	return before + clause + strings.Join(entries, "', '") + "'\n" + after
}

// selectIsOnlyLive looks for the name $1 in the live schema $2 and in its copy $3, and reports whether the object is live and has no copy.
// $4 has the originals. Functions count, and come first, if $5 is true. An operator is known by its first character. A column
// counts last, because its table may have the name of the schema, or that alias.
const selectIsOnlyLive = `SELECT nspname = $2 AND id <> ALL($4::bigint[]) FROM (
		SELECT oid, pronamespace, true FROM pg_proc WHERE proname = $1
		UNION ALL SELECT *, false FROM (
			SELECT coalesce(indrelid, oid), relnamespace FROM pg_class LEFT JOIN pg_index ON indexrelid = oid WHERE relname = $1
			UNION ALL SELECT oid, typnamespace FROM pg_type WHERE typname = $1 AND typrelid = 0
			UNION ALL SELECT oid, collnamespace FROM pg_collation WHERE collname = $1
			UNION ALL SELECT oid, opcnamespace FROM pg_opclass WHERE opcname = $1
			UNION ALL SELECT oid, cfgnamespace FROM pg_ts_config WHERE cfgname = $1
			UNION ALL SELECT oid, dictnamespace FROM pg_ts_dict WHERE dictname = $1
			UNION ALL SELECT oid, oprnamespace FROM pg_operator WHERE length($1) = 1 AND $1 <> '*' AND starts_with(oprname, $1)
			UNION ALL SELECT 0, relnamespace FROM pg_class JOIN pg_attribute ON attrelid = oid
				WHERE NOT starts_with($2, '` + livePrefix + `') AND relnamespace = to_regnamespace(quote_ident($2)) AND $1 IN (attname, '*')
		) AS others
	) AS found (id, schema, is_function) JOIN pg_namespace ON oid = schema
	WHERE nspname IN ($2, $3) AND ($5 OR NOT is_function) ORDER BY is_function DESC, id = 0, 1 DESC LIMIT 1`

// homeOf returns the name in the catalog of the schema in which an object is, or is to be created. The object's qualified name begins at
// tokens[i].
func (n *names) homeOf(ctx context.Context, s *schema, tokens []sqlscan.NestedToken, i int) (string, error) {
	name := possibleNames([]string{sqlscan.Name(tokens[i+2].Text)})[0]
	var isOnlyLive bool
	err := n.tx.QueryRowContext(ctx, selectIsOnlyLive, name, s.live, s.copy, n.originals, mayBeFunction(tokens, i)).Scan(&isOnlyLive)
	switch isUnknown := errors.Is(err, sql.ErrNoRows); {
	case isUnknown && tokens[i].IsInQuotes: // it is data
		return s.name, nil
	case isUnknown:
		return s.copy, nil
	case isOnlyLive:
		return s.live, nil
	default:
		return s.copy, err
	}
}

// mayBeFunction reports whether the qualified name that begins at tokens[i] stands where that of a function does.
func mayBeFunction(tokens []sqlscan.NestedToken, i int) bool {
	isAt := func(at int, words ...string) bool {
		return at >= 0 && at < len(tokens) && sqlscan.IsOneOf(tokens[at].Text, words...)
	}
	before := i - 1
	for isAt(before, "IF", "NOT", "EXISTS") {
		before--
	}
	isIndexed := isAt(before, "ON") && (isAt(1, "INDEX") || isAt(2, "INDEX"))
	hasColumnList := isIndexed || isAt(before, "TABLE", "VIEW", "INTO", "REFERENCES", "ONLY")
	return isAt(before, "FUNCTION", "PROCEDURE") || isAt(i+3, "(") && !hasColumnList
}
