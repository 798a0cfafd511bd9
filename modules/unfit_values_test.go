package modules_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"math"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// valueCase is a statement with one argument, and the codes with which its method fails. The code 0 means success.
type valueCase struct {
	query                string
	argument             any
	onSQLite, onPostgres status.Code
}

var valueCases = func() map[string]valueCase {
	var incompressible strings.Builder
	for range 200 {
		incompressible.WriteString(rand.Text())
	}
	return map[string]valueCase{
		"large integer":   {`SELECT 1 FROM things WHERE amount = $1`, int64(math.MaxInt32) + 1, 0, status.Invalid},
		"small integer":   {`UPDATE things SET amount = $1`, math.MinInt64, status.Invalid, status.Invalid},
		"integer as text": {`SELECT 1 FROM things WHERE amount = $1`, "3000000000", 0, status.Invalid},
		"unsigned":        {`SELECT 1 FROM things WHERE id = $1`, uint64(math.MaxUint64), status.Invalid, status.Invalid},
		"no UUID":         {`SELECT 1 FROM things WHERE token = $1`, "abc", 0, status.Invalid},
		"no date":         {`SELECT 1 FROM things WHERE at = $1`, "2026-02-30", 0, status.Invalid},
		"late time":       {`UPDATE things SET at = $1`, time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC), status.Invalid, 0},
		"long text":       {`UPDATE things SET code = $1`, "abcd", status.Invalid, status.Invalid},
		"joined text":     {`UPDATE things SET code = name || $1`, "s", status.Invalid, status.Invalid},
		"no number":       {`UPDATE things SET price = price + $1`, "1,5", status.Invalid, status.Invalid},
		"NUL":             {`UPDATE things SET name = $1`, "a\x00", status.Invalid, status.Invalid},
		"long key":        {`UPDATE things SET name = $1`, incompressible.String(), 0, status.Invalid},
		"large decimal":   {`UPDATE things SET price = $1`, "1000", status.Invalid, status.Invalid},
		"negative offset": {`SELECT 1 FROM things LIMIT 1 OFFSET $1`, -1, 0, status.Invalid},
		"open escape":     {`SELECT 1 FROM things WHERE lower(name) LIKE $1`, `p\`, status.Invalid, status.Invalid},

		"fault in arithmetic": {`SELECT amount * $1 FROM things`, math.MaxInt32, 0, status.Internal},
		"division by zero":    {`SELECT amount / $1 FROM things`, 0, status.Internal, status.Internal},
		"fault in a cast":     {`SELECT CAST(name AS integer) FROM things WHERE id = $1`, 1, status.Internal, status.Internal},
		"fault in the type":   {`SELECT 1 FROM things WHERE id = $1`, struct{}{}, status.Internal, status.Internal},
	}
}()

var runValueCase = contract.Method[string, struct{}]{Name: "thing.run", Callers: []contract.Caller{contract.Gateway}}

type valueClient func(context.Context, string) (struct{}, error)

func thingModule() modules.Module {
	migrations := fstest.MapFS{"00001_things.sql": {Data: []byte(`-- +holon portable
-- +goose Up
CREATE TABLE things (id bigserial PRIMARY KEY, amount integer, token uuid, at timestamptz, code varchar(3), name text UNIQUE, price numeric(4, 2));
INSERT INTO things (amount, name) VALUES (2, 'pen');`)}}
	newClient := func(link rpc.Link) valueClient { return valueClient(rpc.Bind(link, runValueCase)) }
	return modules.New(contract.Contract{Module: "thing", Major: 1, Methods: []contract.Described{runValueCase}}, modules.Database(migrations),
		modules.Serve(newClient, func(db *sql.DB) []rpc.Handler {
			return []rpc.Handler{rpc.Handle(runValueCase, func(ctx context.Context, name string) (struct{}, error) {
				c := valueCases[name]
				return struct{}{}, storage.Transact(ctx, db, func(ctx context.Context) error {
					_, err := db.ExecContext(ctx, c.query, c.argument)
					return err
				})
			})}
		}))
}

// TestValuesThatDoNotFit checks that a value which the database cannot take is the caller's error, and that a fault of the SQL is not.
func TestValuesThatDoNotFit(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, []modules.Module{thingModule()}, func(t *testing.T, n *modulestest.Node) {
		for name, c := range valueCases {
			t.Run(name, func(t *testing.T) {
				want := c.onSQLite
				if n.Database != "" {
					want = c.onPostgres
				}
				run := modulestest.Client[valueClient](n, "thing", contract.Gateway)
				_, err := run(t.Context(), name)
				require.Equal(t, want, status.CodeOf(err), "%v", err)
				if want == status.Invalid && name != "NUL" {
					require.Equal(t, "value_does_not_fit", status.From(err).Reason)
				}
			})
		}
	}, modulestest.AlsoOnPostgres())
}
