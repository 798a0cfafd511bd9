package pgcopy

import (
	"context"
	"database/sql"
	_ "embed"
	"fmt"
	"slices"

	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

var (
	//go:embed relations.sql
	selectRelations string
	//go:embed routines.sql
	selectRoutines string
)

// selectTypes lists the enums and domains of the schemas $1, and those of other schemas whose names are in $2. $3 has the words that may
// name a schema.
const selectTypes = `SELECT t.oid::bigint, nspname::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
	WHERE typtype IN ('e', 'd') AND (nspname = ANY($1) OR typname = ANY($2) AND (pg_type_is_visible(t.oid) OR nspname = ANY($3)))
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = t.tableoid AND objid = t.oid AND deptype = 'e')`

// relation is a live table, view, sequence or composite type that is copied.
type relation struct {
	id           int64
	schema, name string
	// isRequired is false for a relation that is copied only because it is tied to another. The copy can do without it.
	isRequired                   bool
	isTable, isReadable, isOwned bool
	bytes                        int64
}

// inventory lists the live objects that a request needs.
type inventory struct {
	request Request
	// words are those of the request's statements. A word too many only copies an object in vain.
	words []string

	relations []relation
	// These are IDs.
	types, routines, allRelations, requiredRelations []int64
	// schemas has the schema of each object.
	schemas []string
}

// takeInventory needs the request's schemas in the search path, before the default ones.
func takeInventory(ctx context.Context, tx *sql.Tx, request Request) (*inventory, error) {
	words, qualifiers, changedTypes := namesIn(request.Statements)
	v := &inventory{request: request, words: words, requiredRelations: []int64{}}
	var err error
	if v.types, err = v.listObjects(ctx, tx, selectTypes, request.Schemas, changedTypes, qualifiers); err != nil {
		return nil, err
	}
	var r relation
	columns := []any{&r.id, &r.schema, &r.name, &r.isRequired, &r.isTable, &r.isReadable, &r.isOwned, &r.bytes}
	err = sqlrows.ForEach(ctx, tx, selectRelations, []any{request.Schemas, words, qualifiers, v.types}, columns, func() { v.addRelation(r) })
	if err != nil {
		return nil, err
	}
	v.routines, err = v.listObjects(ctx, tx, selectRoutines, request.Schemas, words, qualifiers, v.requiredRelations)
	return v, err
}

// namesIn returns the words of some statements, those that may name a schema, and the types that the statements change.
func namesIn(statements []string) (all, qualifiers, changedTypes []string) {
	for _, statement := range statements {
		words := sqlscan.NestedWordsOf(statement)
		mayChangePath := words.Has("search_path", "SCHEMA")
		for i, word := range words {
			if mayChangePath || words[i+1:].Begins(".") {
				qualifiers = append(qualifiers, word)
			}
		}
		for rest := range words.After("ALTER TYPE", "DROP TYPE", "ALTER DOMAIN", "DROP DOMAIN") {
			changedTypes = append(changedTypes, rest.Until(";")...)
		}
		all = append(all, words...)
	}
	return possibleNames(all), possibleNames(qualifiers), possibleNames(changedTypes)
}

// listObjects runs a query for IDs and schemas.
func (v *inventory) listObjects(ctx context.Context, tx *sql.Tx, query string, args ...any) (ids []int64, err error) {
	var id int64
	var schema string
	err = sqlrows.ForEach(ctx, tx, query, args, []any{&id, &schema}, func() {
		ids = append(ids, id)
		v.schemas = append(v.schemas, schema)
	})
	return ids, err
}

func (v *inventory) addRelation(r relation) {
	v.relations = append(v.relations, r)
	v.schemas = append(v.schemas, r.schema)
	v.allRelations = append(v.allRelations, r.id)
	if r.isRequired {
		v.requiredRelations = append(v.requiredRelations, r.id)
	}
}

// tablesToFill returns the tables whose rows are copied, and the value for [Copy.Shortfall].
func (v *inventory) tablesToFill() (tables []relation, shortfall string) {
	var bytes int64
	for _, r := range v.relations {
		if !r.isTable || v.request.StaysEmpty(r.schema, r.name) {
			continue
		}
		if r.isReadable {
			tables = append(tables, r)
			bytes += r.bytes
		}
		switch {
		case !slices.Contains(v.words, r.name):
		case !r.isReadable:
			shortfall = fmt.Sprintf("the rows of %s.%s are on another server or hidden from this role", r.schema, r.name)
		case !r.isOwned && slices.Contains(v.request.Schemas, r.schema):
			shortfall = fmt.Sprintf("this role does not own %s.%s, so it may do less there than on a copy", r.schema, r.name)
		}
	}
	if bytes > v.request.MaxBytes {
		return nil, fmt.Sprintf("the tables have %d MiB, so the migrations ran on empty ones", bytes>>20)
	}
	return tables, shortfall
}
