package tenantrows_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/erasure/tenantrows"
)

func TestExportHasTheSameLinesOnBothEngines(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		m := open(t, p, `CREATE TABLE things (`+tenantColumn+`, price numeric(30, 2) NOT NULL,
			at timestamptz NOT NULL, n bigint, ratio double precision,
			is_new boolean, name text, id uuid, data bytea, day date, doc jsonb, PRIMARY KEY (price, at));`+protect("things"))
		for _, row := range [][]any{
			{"1234567890123456789012345.5", "2026-01-31 12:00:00.25+02", int64(1<<63 - 1), 1e21, true, "<é>\n\"",
				"0A1B2C3D-0000-4000-8000-00000000000F",
				slices.Repeat([]byte{0xff}, 60), "2026-02-01", `{"long": [1e2, 1.50, null], "z": 12345678901234567890, "long2": "\u00e9"}`},
			{"9", "2026-01-31 12:00:01Z", 0, 0.1, false, "2026-01-31 12:00:00.000000Z", nil, []byte{}, nil, `"text"`},
			{"9", "2026-01-31 12:00:00Z", nil, nil, nil, nil, nil, nil, nil, nil},
		} {
			const insert = `INSERT INTO things (price, at, n, ratio, is_new, name, id, data, day, doc)
				VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
			_, err := m.sql.ExecContext(storagetest.As(t, "a"), insert, row...)
			require.NoError(t, err)
		}

		const start = `{"module":"order","table":"things","row":{"tenant":"a",`
		want := []string{
			start + `"price":9.00,"at":"2026-01-31T12:00:00Z","n":null,"ratio":null,"is_new":null,"name":null,"id":null,` +
				`"data":null,"day":null,"doc":null}}`,
			start + `"price":9.00,"at":"2026-01-31T12:00:01Z","n":0,"ratio":0.1,"is_new":false,"name":"2026-01-31 12:00:00.000000Z","id":null,` +
				`"data":"","day":null,"doc":"text"}}`,
			start + `"price":1234567890123456789012345.50,"at":"2026-01-31T10:00:00.25Z","n":9223372036854775807,"ratio":1e+21,"is_new":true,` +
				`"name":"<é>\n\"","id":"0a1b2c3d-0000-4000-8000-00000000000f","data":"` + string(slices.Repeat([]byte("/"), 80)) + `",` +
				`"day":"2026-02-01","doc":{"long":[100,1.50,null],"long2":"é","z":12345678901234567890}}}`,
		}
		require.Equal(t, want, m.export("a", 1<<20))
		require.Equal(t, want, m.export("a", 1))
		require.EqualValues(t, 3, m.delete("a"))
	})
}

func TestPagesHaveEachRowOnce(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		m := open(t, p, usualSchema, "countries")
		m.fill(50, "a", "b")
		m.execAs(numbers(15_000)+`INSERT INTO visits (page) SELECT 'visit ' || CAST(i AS text) FROM n`, "b") // they fill a range of blocks
		m.execAs(`INSERT INTO visits (page) VALUES ('last')`, "a")

		lines := m.export("a", 1<<20)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(lines))), 201)
		require.Equal(t, lines, m.export("a", 250))
		_, _, err := tenantrows.Export(t.Context(), m.db, "a", "nonsense", 100)
		require.ErrorContains(t, err, "begin the export again")
	})
}
