package pgcopy

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/internal/sqlscan"
)

var (
	//go:embed relations.sql
	selectRelations string
	//go:embed definitions.sql
	selectDefinitions string
)

// relation is a live table, view, sequence or composite type that is copied.
type relation struct {
	id           int64
	schema, name string
	// isRequired is false for a relation that is copied only because it is tied to another. The copy can do without it.
	isRequired          bool
	isTable, isReadable bool
	bytes               int64
}

// definition is a statement that creates a part of the copy. id is the live object.
type definition struct {
	sql                     string
	id                      int64
	followsRows, isRequired bool
}

// builder makes one [Copy].
type builder struct {
	tx      *sql.Tx
	request Request
	names   *names
	fence   *fence

	relations   []relation
	definitions []definition
}

func (b *builder) build(ctx context.Context) (_ *Copy, err error) {
	if b.fence, err = newFence(ctx, b.tx); err != nil {
		return nil, err
	}
	if b.names, err = newNames(ctx, b.tx); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{b.readRelations, b.readDefinitions, b.createSchemas} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if err := b.create(ctx, false); err != nil {
		return nil, err
	}
	tables, lacksRows := b.tablesToFill()
	if err := copyRows(ctx, b.tx, b.names, b.fence.schema, tables); err != nil {
		return nil, fmt.Errorf("copy the rows: %w", err)
	}
	if err := copySequences(ctx, b.tx, b.names, b.relations); err != nil {
		return nil, fmt.Errorf("copy the values of the sequences: %w", err)
	}
	if err := b.create(ctx, true); err != nil {
		return nil, err
	}
	return &Copy{LacksRows: lacksRows, tx: b.tx, names: b.names, fence: b.fence}, exec(ctx, b.tx, `RESET check_function_bodies`)
}

func (b *builder) useAllSchemas(ctx context.Context) error {
	return b.names.setPath(ctx, slices.Concat(b.request.Schemas, b.names.defaultPath), nil)
}

func (b *builder) readRelations(ctx context.Context) error {
	if err := b.useAllSchemas(ctx); err != nil {
		return err
	}
	all, schemas := wordsOf(b.request.Statements)
	var r relation
	columns := []any{&r.id, &r.schema, &r.name, &r.isRequired, &r.isTable, &r.isReadable, &r.bytes}
	add := func() { b.relations = append(b.relations, r) }
	return sqlrows.ForEach(ctx, b.tx, selectRelations, []any{b.request.Schemas, all, schemas}, columns, add)
}

// wordsOf returns the words of some statements, and those that may name a schema. A word too many only copies a relation in vain.
func wordsOf(statements []string) (all, schemas []string) {
	for _, statement := range statements {
		words := sqlscan.NestedWordsOf(statement)
		mayChangePath := words.Has("search_path", "SCHEMA")
		for i, word := range words {
			if mayChangePath || words[i+1:].Begins(".") {
				schemas = append(schemas, word)
			}
		}
		all = append(all, words...)
	}
	return possibleNames(all), possibleNames(schemas)
}

func (b *builder) readDefinitions(ctx context.Context) error {
	all, required := []int64{}, []int64{}
	for _, r := range b.relations {
		all = append(all, r.id)
		if r.isRequired {
			required = append(required, r.id)
		}
	}
	if err := b.names.setPath(ctx, nil, nil); err != nil {
		return err
	}
	var d definition
	columns := []any{&d.sql, &d.followsRows, &d.id, &d.isRequired}
	add := func() { b.definitions = append(b.definitions, d) }
	return sqlrows.ForEach(ctx, b.tx, selectDefinitions, []any{b.request.Schemas, all, required}, columns, add)
}

func (b *builder) createSchemas(ctx context.Context) error {
	for _, schema := range slices.Sorted(slices.Values(b.request.Schemas)) { // in one order, so that two copies cannot deadlock
		if err := b.names.addSchema(ctx, schema, true); err != nil {
			return err
		}
	}
	for _, r := range b.relations {
		if err := b.names.addSchema(ctx, r.schema, false); err != nil {
			return err
		}
		b.names.originals = append(b.names.originals, r.id)
	}
	for _, d := range b.definitions {
		b.names.originals = append(b.names.originals, d.id)
	}
	if err := b.useAllSchemas(ctx); err != nil { // for the bodies of functions in constraints and indexes
		return err
	}
	return exec(ctx, b.tx, `SET LOCAL check_function_bodies = off`)
}

// tablesToFill returns the tables whose rows are copied, and the value for [Copy.LacksRows].
func (b *builder) tablesToFill() (tables []relation, lacksRows string) {
	var bytes int64
	named, _ := wordsOf(b.request.Statements)
	for _, r := range b.relations {
		switch {
		case !r.isTable || !b.request.NeedsRows(r.schema, r.name):
		case r.isReadable:
			tables = append(tables, r)
			bytes += r.bytes
		case slices.Contains(named, r.name):
			lacksRows = fmt.Sprintf("the rows of %s.%s are on another server or hidden from this role", r.schema, r.name)
		}
	}
	if bytes > b.request.MaxBytes {
		return nil, fmt.Sprintf("the tables have %d MiB, so the migrations ran on empty ones", bytes>>20)
	}
	return tables, lacksRows
}

// create runs the definitions that follow the rows, or those that precede them. An object may depend on a younger one, so a statement
// that fails is tried again after the others.
func (b *builder) create(ctx context.Context, followsRows bool) error {
	var waiting []definition
	for _, d := range b.definitions {
		if d.followsRows != followsRows {
			continue
		}
		redirected, err := b.names.redirect(ctx, d.sql)
		if err != nil {
			return err
		}
		d.sql = b.fence.guardSequences(redirected)
		waiting = append(waiting, d)
	}
	for {
		failed, reason, err := b.createEach(ctx, waiting)
		if err != nil {
			return err
		}
		if len(failed) == len(waiting) {
			return reason
		}
		waiting = failed
	}
}

// createEach runs each definition once. It returns those that have failed, and the error of the first required one among them.
//
// It takes a savepoint only for each run of successes, which it repeats after a failure. More than 64 kept savepoints would slow down all
// sessions of the server.
func (b *builder) createEach(ctx context.Context, all []definition) (failed []definition, reason, err error) {
	const begin, end = `SAVEPOINT holon_create`, `RELEASE holon_create`
	if err := exec(ctx, b.tx, begin); err != nil {
		return nil, nil, err
	}
	var done []string
	for _, d := range all {
		err := exec(ctx, b.tx, d.sql)
		if err == nil {
			done = append(done, d.sql)
			continue
		}
		if !mayPassLater(err) {
			return nil, nil, err
		}
		failed = append(failed, d)
		if d.isRequired && reason == nil {
			firstLine, _, _ := strings.Cut(d.sql, "\n")
			reason = fmt.Errorf("%.80s: %w", firstLine, err)
		}
		for _, statement := range slices.Concat([]string{`ROLLBACK TO holon_create`, end}, done, []string{begin}) {
			if err := exec(ctx, b.tx, statement); err != nil {
				return nil, nil, err
			}
		}
		done = nil
	}
	return failed, reason, exec(ctx, b.tx, end)
}

// mayPassLater reports whether an error may come from a missing object or right, or from a materialized view that has no rows yet.
func mayPassLater(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (strings.HasPrefix(e.Code, "42") || e.Code == "55000")
}
