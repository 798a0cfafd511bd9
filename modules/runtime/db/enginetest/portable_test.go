package enginetest_test

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"math"
	"testing"
	"testing/fstest"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
)

func portableMigration(up string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte("-- +holon portable\n-- +goose Up\n" + up)}
}

// openWithEventLog opens a store with an event log, as every module has. run calls a function with the writer's connection.
func openWithEventLog(t *testing.T, p moduledb.Params) (db *moduledb.DB, run func(func(context.Context, sqlconn.DBTX)), err error) {
	t.Helper()
	db, err = moduledb.New(p)
	require.NoError(t, err)
	eventlog.New(db)
	q := moduledb.Bind(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return db, func(fn func(context.Context, sqlconn.DBTX)) {
		t.Helper()
		require.NoError(t, q.Write(t.Context(), func(ctx context.Context, c sqlconn.DBTX) error { fn(ctx, c); return nil }))
	}, db.Open(t.Context())
}

// TestPortableColumns gives the same statements to both engines, and requires the same Go values.
func TestPortableColumns(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		p.Migrations = fstest.MapFS{"00001_sales.sql": portableMigration(`CREATE TABLE sales (
			id    bigserial PRIMARY KEY,
			at    timestamptz NOT NULL DEFAULT now(),
			paid  timestamp with time zone,
			day   date NOT NULL DEFAULT '2026-01-31',
			price numeric(20, 2) NOT NULL DEFAULT 123456789012345678.91 CHECK (price >= 0),
			extra jsonb NOT NULL DEFAULT '{"a": 1}'::jsonb
		);
		CREATE INDEX sales_by_price ON sales (price);
		CREATE TABLE defaults (id uuid DEFAULT gen_random_uuid(), ok boolean DEFAULT 'true', raw bytea DEFAULT '\x00ff', day date DEFAULT now());`)}
		db, run, err := openWithEventLog(t, p)
		require.NoError(t, err)
		require.Empty(t, db.Problems())
		noon := time.Date(2020, 1, 1, 12, 0, 0, 123456000, time.UTC)
		east := time.FixedZone("", 9*3600)
		run(func(ctx context.Context, c sqlconn.DBTX) {
			get := func(query string, args ...any) (v any) {
				require.NoError(t, c.QueryRowContext(ctx, query, args...).Scan(&v), query)
				return v
			}
			var (
				id      int64
				at, day time.Time
				paid    sql.NullTime
				price   string
				extra   json.RawMessage
			)
			require.NoError(t, c.QueryRowContext(ctx, "INSERT INTO sales DEFAULT VALUES RETURNING *").Scan(&id, &at, &paid, &day, &price, &extra))
			require.Equal(t, []any{int64(1), false, time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC), "123456789012345678.91", `{"a": 1}`},
				[]any{id, paid.Valid, day, price, string(extra)})
			require.WithinDuration(t, time.Now(), at, time.Hour)
			require.Equal(t, id, get("SELECT id FROM sales WHERE at = $1 AND at <= now()", at))

			insert, err := c.PrepareContext(ctx, "INSERT INTO sales (at, paid, price, extra) VALUES ($1, $2, $3, $4) RETURNING at, paid, price")
			require.NoError(t, err)
			require.NoError(t, insert.QueryRowContext(ctx, noon.Add(999).In(east), sql.NullTime{Time: noon.In(east), Valid: true}, "9.5", json.RawMessage(`{"a": "b"}`)).
				Scan(&at, &paid, &price))
			require.Equal(t, []any{noon, noon, "9.50"}, []any{at, paid.Time, price})
			require.NoError(t, insert.QueryRowContext(ctx, noon.Add(time.Microsecond), &noon, "10.005", "1.50").Scan(&at, &paid, &price))
			require.Equal(t, "10.01", price)

			require.Equal(t, noon, get("SELECT min(at) FROM sales"))
			require.EqualValues(t, 3, get("SELECT id FROM sales WHERE at > $1 ORDER BY at LIMIT 1", noon.In(east)))
			require.EqualValues(t, 2, get("SELECT id FROM sales WHERE at = timestamptz('2020-01-01T21:00:00.123456+09:00')"))
			require.Equal(t, "9.50", get("SELECT price FROM sales ORDER BY price LIMIT 1"))
			require.EqualValues(t, 2, get("SELECT count(*) FROM sales WHERE price > 10"))
			require.EqualValues(t, 2, get("SELECT id FROM sales WHERE price = $1", "9.500"))
			require.EqualValues(t, 0, get("SELECT count(*) FROM sales WHERE price = $1", "123456789012345678.90"))
			require.Equal(t, "b", get("SELECT extra ->> 'a' FROM sales WHERE id = 2"))
			require.Equal(t, noon, get("SELECT CAST(min(at) AS timestamptz) FROM sales"))
			require.EqualValues(t, 2, get("SELECT count(*) FROM sales WHERE at > cast(CAST($1 AS timestamptz)AS timestamp with time zone)", noon))
			require.EqualValues(t, 3, get("SELECT count(*) FROM sales WHERE day = CAST('2026-01-31' AS date)"))
			require.Equal(t, []byte("[1]"), get("SELECT CAST('[1]' AS jsonb)"))
			require.Equal(t, []byte{0, 255}, get("INSERT INTO defaults DEFAULT VALUES RETURNING raw"))
			require.Regexp(t, `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`, get("SELECT CAST(id AS uuid) FROM defaults WHERE ok"))
			require.Equal(t, []byte("1.50"), get("DELETE FROM sales WHERE id = 3 RETURNING extra"))
			require.EqualValues(t, 4, get("INSERT INTO sales DEFAULT VALUES RETURNING id"))
		})
	})
}

// TestPortableColumnsRefuse checks that an error names the column or the constraint, also for values that only SQLite cannot store.
func TestPortableColumnsRefuse(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	p.Migrations = fstest.MapFS{"00001_a.sql": portableMigration(`CREATE TABLE a (at timestamptz CHECK (at > '2000'), weight double precision,
		extra jsonb NOT NULL DEFAULT '1' CONSTRAINT short CHECK (length(extra) < 9), price numeric, CHECK (price <> 13));`)}
	_, run, err := openWithEventLog(t, p)
	require.NoError(t, err)
	run(func(ctx context.Context, c sqlconn.DBTX) {
		for _, row := range []struct {
			column string
			value  any
			says   string
		}{
			{"at", "soon", "a.at takes the type timestamptz: value_does_not_fit: a value does not have the form"},
			{"at", time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC), "years 0 to 9999"},
			{"at", time.Time{}, "CHECK constraint failed: at > '2000'"},
			{"extra", "{", "a.extra takes the type jsonb"},
			{"extra", "123456789", "CHECK constraint failed: short"},
			{"price", 13, "CHECK constraint failed: price <> 13"},
			{"price", "NaN", "a.price takes the type numeric"},
			{"weight", math.NaN(), "a.weight takes the type double precision"},
		} {
			_, err := c.ExecContext(ctx, "INSERT INTO a ("+row.column+") VALUES ($1)", row.value)
			require.ErrorContains(t, err, row.says)
		}
	})

	p = storagetest.Params(t.TempDir())
	p.Migrations = fstest.MapFS{"00001_a.sql": portableMigration(`CREATE TABLE a (n serial);`)}
	_, _, err = openWithEventLog(t, p)
	require.ErrorContains(t, err, "00001_a.sql: column n of table a is auto-incremented")
}

// TestMigrationsAsEditorsSaveThem also has a Down part, which is never run and so is not refused.
func TestMigrationsAsEditorsSaveThem(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		saved := func(table string) string {
			return "\uFEFF--+holon portable\r\n-- +goose Up\r\nCREATE TABLE " + table + " (at timestamptz DEFAULT now(), s text DEFAULT 'é😀');\r\n" +
				"-- +goose down\r\nALTER TABLE " + table + " ADD old timestamp;\r\n"
		}
		wide := func(order binary.ByteOrder, text string) []byte {
			data, err := binary.Append(nil, order, utf16.Encode([]rune(text)))
			require.NoError(t, err)
			return data
		}
		p.Migrations = fstest.MapFS{
			"00001_a.sql": {Data: []byte(saved("a"))},
			"00002_b.sql": {Data: wide(binary.LittleEndian, saved("b"))},
			"00003_c.sql": {Data: wide(binary.BigEndian, saved("c"))},
		}
		db, _, err := openWithEventLog(t, p)
		require.NoError(t, err)
		for _, table := range []string{"a", "b", "c"} {
			var text string
			require.NoError(t, moduledb.SQL(db).QueryRowContext(t.Context(), "INSERT INTO "+table+" DEFAULT VALUES RETURNING *").Scan(new(time.Time), &text))
			require.Equal(t, "é😀", text)
		}
	})
}

func TestMigrationInACodePageIsRefused(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		p.Migrations = fstest.MapFS{"00001_a.sql": {Data: []byte("-- +goose Up\nCREATE TABLE a (s text DEFAULT 'Caf\xe9');\n")}}
		_, err := moduledb.New(p)
		require.ErrorContains(t, err, "00001_a.sql: line 2 is not UTF-8 text: save the file as UTF-8")
	})
}

// applyAsEarlierRelease adds a migration to p, and runs it without a check of its types.
func applyAsEarlierRelease(t *testing.T, p moduledb.Params, name, up string) {
	t.Helper()
	migrations := p.Migrations.(fstest.MapFS)
	migrations[name] = storagetest.Migration("")
	db, _, err := openWithEventLog(t, p)
	require.NoError(t, err)
	storagetest.MustExec(t, t.Context(), moduledb.SQL(db), up)
	require.NoError(t, db.Close(t.Context()))
	migrations[name] = storagetest.Migration(up)
}

// The module would write each time in a new form, which differs from that of the stored rows.
func TestModuleWithOldTimeColumnsCannotBecomePortable(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	migrations := fstest.MapFS{}
	p.Migrations = migrations
	applyAsEarlierRelease(t, p, "00001_a.sql", "CREATE TABLE a (at timestamp, seen datetime, day date, price numeric);")
	migrations["00002_b.sql"] = storagetest.Migration("CREATE TABLE b (name text);")
	db, _, err := openWithEventLog(t, p)
	require.NoError(t, err, "the module stays as it was")
	require.NoError(t, db.Close(t.Context()))

	migrations["00003_c.sql"] = portableMigration("CREATE TABLE c (name text);")
	_, _, err = openWithEventLog(t, p)
	for _, column := range []string{"a.at", "a.seen", "a.day"} {
		require.ErrorContains(t, err, "00001_a.sql: column "+column+" has")
	}
	require.NotContains(t, err.Error(), "a.price")
}

// TestChangeToPortableColumns follows docs/reference/column-types.md, with rows that were written before.
func TestChangeToPortableColumns(t *testing.T) {
	testenv.SkipIfRace(t)
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		migrations := fstest.MapFS{}
		p.Migrations = migrations
		applyAsEarlierRelease(t, p, "00001_posts.sql", "CREATE TABLE posts (at timestamptz);")
		at := time.Now().In(time.FixedZone("JST", 9*3600))
		db, run, err := openWithEventLog(t, p)
		require.NoError(t, err)
		run(func(ctx context.Context, c sqlconn.DBTX) {
			_, err := c.ExecContext(ctx, "INSERT INTO posts VALUES ($1), (NULL)", at)
			require.NoError(t, err)
			if p.Server == nil {
				var stored string
				require.NoError(t, c.QueryRowContext(ctx, "SELECT at || '' FROM posts").Scan(&stored))
				require.Equal(t, at.String(), stored, "a module without the line stores what it always has")
			}
		})
		require.NoError(t, db.Close(t.Context()))

		migrations["00002_at.sql"] = portableMigration(`-- +holon breaks older releases
			ALTER TABLE posts RENAME COLUMN at TO old;
			ALTER TABLE posts ADD COLUMN at timestamptz;
			UPDATE posts SET at = timestamptz(old);
			ALTER TABLE posts DROP COLUMN old;`)
		db, run, err = openWithEventLog(t, p)
		require.NoError(t, err)
		require.Empty(t, db.Problems())
		run(func(ctx context.Context, c sqlconn.DBTX) {
			var got time.Time
			require.NoError(t, c.QueryRowContext(ctx, "SELECT at FROM posts WHERE at = $1", at).Scan(&got))
			require.Equal(t, at.UTC().Truncate(time.Microsecond), got)
		})
	})
}

func TestProblems(t *testing.T) {
	t.Parallel()
	const tables = `CREATE TABLE a (price NUMERIC, at timestamp, extra json, weight real, photo blob,
		name varchar(10), n integer, token uuid, ok boolean);
		CREATE TABLE b (id integer PRIMARY KEY); CREATE TABLE c (id integer, n bigint, PRIMARY KEY (id, n)); CREATE TABLE relays (id text);`
	named := func(migrations fstest.MapFS) (names []string, log string) {
		p := storagetest.Params(t.TempDir())
		logger, text := storagetest.BufferLogger()
		p.Migrations, p.Log = migrations, logger
		applyAsEarlierRelease(t, p, "00001_a.sql", tables)
		db, _, err := openWithEventLog(t, p)
		require.NoError(t, err)
		for _, problem := range db.Problems() {
			names = append(names, problem.Table+"."+problem.Column)
		}
		return names, text.String()
	}
	names, log := named(fstest.MapFS{})
	require.Equal(t, []string{"a.price", "a.at", "a.extra", "a.weight", "a.photo", "b.id", "relays."}, names)
	require.Contains(t, log, `table=a column=price type=numeric effect="SQLite rounds it to about 15 digits" hint="declare it numeric in a migration with the line`)

	names, _ = named(fstest.MapFS{"postgres/00001_a.sql": storagetest.Migration("")})
	require.Equal(t, []string{"a.price", "a.at", "a.extra", "relays."}, names, "the server has types of its own")
}

func TestTypesThatSQLiteMishandlesAreRefused(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	migrations := fstest.MapFS{"00001_a.sql": storagetest.Migration("CREATE TABLE a (name text);")}
	p.Migrations = migrations
	open := func() error {
		db, _, err := openWithEventLog(t, p)
		require.NoError(t, db.Close(t.Context()))
		return err
	}
	require.NoError(t, open())

	migrations["00002_b.sql"] = storagetest.Migration("CREATE TABLE b (name text);")
	migrations["00003_c.sql"] = storagetest.Migration(`CREATE TABLE c (id bigserial PRIMARY KEY, price NUMERIC(20, 2), tags text[], n numeric,
		made timestamp, seen DATETIME, day date, extra json, weight real);
		ALTER TABLE a ADD COLUMN at timestamp with time zone`)
	err := open()
	require.ErrorContains(t, err, "00003_c.sql: column c.id has the type bigserial: SQLite does not fill it")
	require.ErrorContains(t, err, `declare it bigserial PRIMARY KEY in a migration with the line "-- +holon portable"`)
	for _, column := range []string{"c.price", "c.tags", "c.n", "c.made", "c.seen", "c.day", "c.extra", "a.at"} {
		require.ErrorContains(t, err, "column "+column+" has")
	}
	require.NotContains(t, err.Error(), "c.weight")

	migrations["00002_b.sql"] = storagetest.Migration("CREATE TABLE b (id bigint);") // it has not run either
	migrations["00004_convert.sql"] = portableMigration(`ALTER TABLE c RENAME TO old; DROP TABLE old;
		ALTER TABLE a RENAME COLUMN at TO old; ALTER TABLE a ADD COLUMN at timestamptz; ALTER TABLE a DROP COLUMN old;`)
	require.NoError(t, open(), "a later migration replaces the columns")

	migrations["00005_d.sql"] = storagetest.Migration("CREATE TABLE d (amount numeric);")
	require.ErrorContains(t, open(), "00005_d.sql: column d.amount", "each file of a portable module needs the line")
}

func TestTriggerFollowsARebuiltTable(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	p.Migrations = fstest.MapFS{
		"00001_a.sql": portableMigration(`CREATE TABLE a (s text); CREATE TABLE log (note varchar(3), n bigint);
			CREATE TRIGGER logs AFTER INSERT ON a BEGIN INSERT INTO log VALUES (NEW.s, length(NEW.s)); END;`),
		"00002_b.sql": portableMigration(`DROP TABLE log; CREATE TABLE log (note varchar(6), n numeric(4, 1));`),
	}
	db, _, err := openWithEventLog(t, p)
	require.NoError(t, err)
	storagetest.MustExec(t, t.Context(), moduledb.SQL(db), "INSERT INTO a VALUES ('abcdef')")
	require.Equal(t, "abcdef 6.0", storagetest.ValueOf(t, t.Context(), moduledb.SQL(db), "SELECT note || ' ' || n FROM log"))
	require.ErrorContains(t, storagetest.TryAll(t.Context(), moduledb.SQL(db), "INSERT INTO a VALUES ('abcdefg')"), "log.note takes the type varchar(6)")
}

func TestTableWithANameOfHolon(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		p.Migrations = fstest.MapFS{"00001_events.sql": storagetest.Migration("CREATE TABLE events (id text);")}
		_, _, err := openWithEventLog(t, p)
		require.ErrorContains(t, err, "table events: holon keeps a table of its own with this name")
		require.ErrorContains(t, err, "another name than caught_up, deliveries, desk_changes, dropped, ")
	})
}

// TestStoredPortableColumns reads the format that files have, and finds its rows by the values that are written today.
func TestStoredPortableColumns(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	p.Migrations = fstest.MapFS{"00001_stored.sql": storagetest.Migration(string(storagetest.MustRead(t, "testdata/portable.sql"))), "00002_asks.sql": portableMigration("")}
	db, run, err := openWithEventLog(t, p)
	require.NoError(t, err)
	require.Empty(t, db.Problems())
	want := []any{time.Date(2026, 12, 26, 7, 47, 58, 173707000, time.UTC), time.Date(2026, 12, 26, 0, 0, 0, 0, time.UTC), "9.50", []byte("{}")}
	run(func(ctx context.Context, c sqlconn.DBTX) {
		got := make([]any, len(want))
		require.NoError(t, c.QueryRowContext(ctx, "SELECT sold_at, day, price, extra FROM sales WHERE sold_at = $1 AND day = $2 AND price = $3", want[:3]...).
			Scan(&got[0], &got[1], &got[2], &got[3]))
		require.Equal(t, want, got)
		_, err := c.ExecContext(ctx, "INSERT INTO sales (price) VALUES (1)")
		require.NoError(t, err, "the defaults")
	})
}
