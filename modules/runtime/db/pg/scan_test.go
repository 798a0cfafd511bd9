package pg_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"reflect"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestScanFillsWhatPgxFills scans each value into each type, through both kinds of handle and through pgx's own driver.
func TestScanFillsWhatPgxFills(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	store, err := moduledb.New(storagetest.PostgresParams(t, address))
	require.NoError(t, err)
	handle := moduledb.SQL(store)
	bound := moduledb.Bind(store, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	require.NoError(t, store.Open(t.Context()))
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	plain, err := sql.Open("pgx", address)
	require.NoError(t, err)
	defer plain.Close()
	storagetest.MustExec(t, t.Context(), plain, `CREATE TYPE public.mood AS ENUM ('glad', 'sad')`)

	type (
		point struct{ X, Y int }
		name  string
	)
	const id = `'0198c0de-0000-7000-8000-000000000000'`
	for value, samples := range map[string][]any{
		`'{a,"b c"}'::text[]`:           {[]string{}, new([]string), []name{}, [2]string{}, pgtype.FlatArray[string]{}, []int{}, "", []byte{}},
		`'{a,NULL}'::text[]`:            {[]string{}, []*string{}, []sql.NullString{}},
		`NULL::text[]`:                  {[]string{}, new([]string), sql.NullString{}, ""},
		`'{}'::bigint[]`:                {[]int64{}},
		`'{{1,2},{3,4}}'::int[]`:        {[][]int{}, pgtype.Array[int]{}},
		`'{glad,sad}'::public.mood[]`:   {[]string{}},
		`ARRAY[` + id + `::uuid]`:       {[]uuid.UUID{}, []string{}},
		id + `::uuid`:                   {uuid.UUID{}, new(uuid.UUID), [16]byte{}, "", name("")},
		`'{"X":1,"Y":2}'::jsonb`:        {point{}, new(point), map[string]int{}, json.RawMessage{}, "", []int{}},
		`NULL::jsonb`:                   {point{}, new(point), map[string]int{}, []byte{}},
		`'[1,5)'::int4range`:            {pgtype.Range[int32]{}, ""},
		`'2026-01-02 03:04'::timestamp`: {time.Time{}, new(time.Time), sql.NullTime{}, point{}},
		`7`:                             {0, new(int), "", []int{}},
	} {
		for _, sample := range samples {
			scan := func(ctx context.Context, db sqlconn.DBTX) (result any) {
				dest := reflect.New(reflect.TypeOf(sample))
				if db.QueryRowContext(ctx, "SELECT "+value).Scan(dest.Interface()) != nil {
					return "refused"
				}
				return dest.Elem().Interface()
			}
			want := scan(t.Context(), plain)
			require.Equal(t, want, scan(t.Context(), handle), "%s into %T", value, sample)
			require.NoError(t, bound.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
				require.Equal(t, want, scan(ctx, db), "%s into %T, with Bind", value, sample)
				return nil
			}))
		}
	}
}
