package portable

import (
	"math/big"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestAdapt fixes what files store of a declaration.
func TestAdapt(t *testing.T) {
	t.Parallel()
	const at = `timestamptz_text CONSTRAINT "at takes a time.Time, now() or timestamptz(text)" CHECK (at GLOB '????-??-?? ??:??:??.??????Z')`
	for from, to := range map[string]string{
		"id BIGSERIAL NOT NULL primary key":                      "id integer NOT NULL PRIMARY KEY AUTOINCREMENT /* serial */",
		"id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY":     "id integer  PRIMARY KEY AUTOINCREMENT /* serial */",
		"at timestamptz DEFAULT CURRENT_TIMESTAMP NOT NULL":      "at " + at + " DEFAULT (now()) NOT NULL",
		"at timestamp(6) with time zone DEFAULT (now())":         "at " + at + " DEFAULT (now())",
		"at timestamptz DEFAULT '2026-01-01T01:00:00+01:00'":     "at " + at + " DEFAULT '2026-01-01 00:00:00.000000Z'",
		"at timestamptz DEFAULT NULL":                            "at " + at + " DEFAULT NULL",
		"n decimal(20, 2) DEFAULT -1.50, m numeric":              "n numeric_text(20,2) COLLATE decimal DEFAULT '-1.50', m numeric_text COLLATE decimal",
		"s text DEFAULT 'a, b jsonb'::character varying":         "s text DEFAULT 'a, b jsonb'",
		"date text, /* x jsonb, */ numeric bigint -- , y date\n": "",
		"a text REFERENCES b ON DELETE SET DEFAULT, UNIQUE (a)":  "",
	} {
		if to == "" {
			to = from
		}
		got, err := Adapt("SELECT ';'; CREATE TABLE IF NOT EXISTS t (" + from + ");")
		require.NoError(t, err)
		require.Equal(t, "SELECT ';'; CREATE TABLE IF NOT EXISTS t ("+to+");", got)
	}
}

func TestAdaptNamesAllThatItRefuses(t *testing.T) {
	t.Parallel()
	_, err := Adapt(`CREATE TABLE t (a serial, b text[], c timestamp, d timestamptz(3), e numeric(5,-2), f date DEFAULT 'soon', PRIMARY KEY (a));
		ALTER TABLE t ADD g timestamptz NOT NULL DEFAULT now()`)
	for _, says := range []string{
		"a of table t counts up", "b of table t is an array", "c of table t is a timestamp without", "d of table t has a precision",
		"e of table t has a negative scale", "f of table t has a default that a file", "g of table t has a default that SQLite cannot add",
	} {
		require.ErrorContains(t, err, "column "+says)
	}
}

func TestTables(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"b", "d"}, Tables(fstest.MapFS{
		"1.sql": {Data: []byte("CREATE TABLE a (x); CREATE TABLE IF NOT EXISTS \"B\" (x); CREATE TABLE c (x);\n-- +goose Down\nDROP TABLE b;")},
		"2.sql": {Data: []byte("DROP TABLE IF EXISTS a; ALTER TABLE c RENAME TO d; ALTER TABLE b RENAME x TO y")},
	}, "."))
}

func FuzzAdapt(f *testing.F) {
	f.Add("CREATE TABLE t (id serial PRIMARY KEY, at timestamptz DEFAULT (now()) CHECK (1), n numeric(3,1) DEFAULT '1'::numeric); ALTER TABLE t ADD j json")
	f.Add("CREATE TABLE t (a date DEFAULT ', b numeric(, c")
	f.Fuzz(func(t *testing.T, sql string) {
		got, err := Adapt(sql)
		if err == nil && !strings.Contains(strings.ToUpper(sql), "TABLE") {
			require.Equal(t, sql, got)
		}
		Tables(fstest.MapFS{"1.sql": {Data: []byte(sql)}}, ".")
	})
}

// FuzzDecimal compares with math/big.
func FuzzDecimal(f *testing.F) {
	for _, pair := range [][2]string{{"9.5", "10"}, {"-0.001", "0"}, {"1.50", "+15e-1"}, {"-2", "-10.995"}, {".05", "5."}, {"1e3", "999.999"}, {"NaN", "1_0"}} {
		f.Add(pair[0], pair[1])
		f.Add(pair[1], pair[0])
	}
	exact := func(t *testing.T, text string) *big.Rat {
		r, ok := new(big.Rat).SetString(text)
		require.True(t, ok, text)
		return r
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		require.Equal(t, -compareDecimals(b, a), compareDecimals(a, b))
		x, xOK := ParseDecimal(a)
		y, yOK := ParseDecimal(b)
		if !xOK || !yOK {
			return
		}
		order := exact(t, a).Cmp(exact(t, b))
		require.Equal(t, order, x.Compare(y))
		require.Equal(t, order == 0, x.Key() == y.Key())
		require.Zero(t, exact(t, a).Cmp(exact(t, x.String())))
		require.Equal(t, strings.Replace(exact(t, a).FloatString(2), "-0.00", "0.00", 1), x.Round(2).String())
	})
}

func FuzzTime(f *testing.F) {
	want := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-01-31 12:00:00.000000Z", "2026-01-31T13:00:00+01:00", "2026-01-31 13:00:00 +0100 CET m=+0.96", "2026-01-31 09:00:00 -0300 -03",
		"2026-01-31 14:00:00+02", "2026-01-31 12:00:00", "2026-01-31 12:00",
	} {
		got, ok := ParseTime(text)
		require.True(f, ok && got.Equal(want), text)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if stored, err := normalTime(text); err == nil {
			was, _ := ParseTime(text)
			is, ok := storedTime(stored)
			require.True(t, ok && is.Equal(was.Truncate(time.Microsecond)), stored)
		}
	})
}
