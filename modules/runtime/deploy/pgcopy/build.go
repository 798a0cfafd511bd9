package pgcopy

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqlrows"
)

//go:embed definitions.sql
var selectDefinitions string

// definition is a statement that creates a part of the copy.
type definition struct {
	sql                     string
	followsRows, isRequired bool
}

// builder fills one [Copy].
type builder struct {
	*Copy
	live        *inventory
	definitions []definition
}

func (b *builder) build(ctx context.Context) (err error) {
	if err := b.useAllSchemas(ctx); err != nil {
		return err
	}
	if b.live, err = takeInventory(ctx, b.tx, b.request); err != nil {
		return err
	}
	if err := b.readDefinitions(ctx); err != nil {
		return err
	}
	if err := b.createSchemas(ctx); err != nil {
		return err
	}
	if err := b.create(ctx, false); err != nil {
		return err
	}
	if err := b.fill(ctx); err != nil {
		return err
	}
	return b.create(ctx, true)
}

func (b *builder) useAllSchemas(ctx context.Context) error {
	return b.names.setPath(ctx, slices.Concat(b.request.Schemas, b.names.defaultPath), nil)
}

func (b *builder) readDefinitions(ctx context.Context) error {
	if err := b.names.setPath(ctx, nil, nil); err != nil {
		return err
	}
	args := []any{b.live.types, b.live.allRelations, b.live.requiredRelations, b.live.routines, string(b.request.Enums)}
	var d definition
	add := func() { b.definitions = append(b.definitions, d) }
	return sqlrows.ForEach(ctx, b.tx, selectDefinitions, args, []any{&d.sql, &d.followsRows, &d.isRequired}, add)
}

func (b *builder) createSchemas(ctx context.Context) error {
	whole := slices.Sorted(slices.Values(b.request.Schemas)) // in one order, so that two copies cannot deadlock
	for _, schema := range slices.Concat(whole, b.live.schemas) {
		if err := b.names.addSchema(ctx, schema, slices.Contains(whole, schema)); err != nil {
			return err
		}
	}
	b.names.originals = append(b.names.originals, slices.Concat(b.live.types, b.live.routines, b.live.allRelations)...)
	if err := b.useAllSchemas(ctx); err != nil { // for the bodies of functions in constraints and indexes
		return err
	}
	return exec(ctx, b.tx, `SET LOCAL check_function_bodies = off`)
}

func (b *builder) fill(ctx context.Context) error {
	tables, shortfall := b.live.tablesToFill()
	b.Shortfall = shortfall
	if err := copyRows(ctx, b.tx, b.names, b.fence.schema, tables); err != nil {
		return fmt.Errorf("copy the rows: %w", err)
	}
	if err := copySequences(ctx, b.tx, b.names, b.live.relations); err != nil {
		return fmt.Errorf("copy the values of the sequences: %w", err)
	}
	return nil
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
		d.sql = b.fence.guardSequences(b.names.redirectPathOfFunction(redirected))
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
