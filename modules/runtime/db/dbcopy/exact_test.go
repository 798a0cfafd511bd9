package dbcopy_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// customModule is a module whose migrations the test provides.
type customModule struct {
	t          *testing.T
	migrations fstest.MapFS
	dir        string
	server     *moduledb.Server
}

// newCustomModule takes one migration for SQLite and one for PostgreSQL.
func newCustomModule(t *testing.T, file, server string) customModule {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	up := func(text string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("-- +goose Up\n-- +holon breaks older releases\n-- +goose StatementBegin\n" + text + ";\n-- +goose StatementEnd\n")}
	}
	return customModule{t, fstest.MapFS{"00001_own.sql": up(file), "postgres/00001_own.sql": up(server)}, t.TempDir(), database(t)}
}

// exec runs statements on PostgreSQL, or on SQLite if where is nil, and returns the value of the last statement.
func (o customModule) exec(where *moduledb.Server, statements ...string) (value string) {
	o.t.Helper()
	m := openWith(o.t, o.migrations, o.dir, where)
	defer m.close(o.t)
	m.write(o.t, func(ctx context.Context, db sqlconn.DBTX) error {
		last := len(statements) - 1
		for _, statement := range statements[:last] {
			if _, err := db.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return db.QueryRowContext(ctx, statements[last]).Scan(&value)
	})
	return value
}

func (o customModule) copy(c copyFunc) error {
	_, err := c.runWith(o.t, o.migrations, o.dir, o.server, nil)
	return err
}

// The IDs of deleted rows are not reused after a copy in either direction.
func TestIDsAreNotUsedAgain(t *testing.T) {
	const hasCounter = " (id integer PRIMARY KEY AUTOINCREMENT, n bigint)"
	o := newCustomModule(t, "CREATE TABLE serials"+hasCounter+"; CREATE TABLE emptied"+hasCounter+"; CREATE TABLE unowned"+hasCounter+"; CREATE TABLE unused"+hasCounter,
		`CREATE TABLE serials (id bigserial PRIMARY KEY, n bigint);
		CREATE TABLE emptied (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n bigint);
		CREATE SEQUENCE numbers; CREATE TABLE unowned (id bigint PRIMARY KEY DEFAULT nextval('numbers'), n bigint);
		CREATE TABLE unused (id bigserial PRIMARY KEY, n bigint)`)
	// use generates three IDs in each table, deletes the last two rows, and checks the last ID.
	use := func(where *moduledb.Server, last string) {
		t.Helper()
		for table, gone := range map[string]string{"serials": "n > 1", "emptied": "true", "unowned": "n > 1"} {
			insert := "INSERT INTO " + table + " (n) VALUES "
			require.Equal(t, last, o.exec(where, insert+"(1), (2)", insert+"(3) RETURNING id"), table)
			o.exec(where, "DELETE FROM "+table+" WHERE "+gone, "SELECT 1")
		}
	}
	use(nil, "3")
	require.NoError(t, o.copy(copyTableToPostgres))
	use(o.server, "6")
	require.NoError(t, o.copy(toFiles))
	use(nil, "9")
	require.Equal(t, "1", o.exec(nil, "INSERT INTO unused (n) VALUES (1) RETURNING id"))
}

// A copy rejects a value that would change, and names its table, column and row. The copy succeeds once the value is corrected.
func TestValuesThatWouldChange(t *testing.T) {
	testenv.Deep(t)
	const columns = `(id text PRIMARY KEY, price real, weight double precision, paid boolean, small smallint, medium integer,
		note text, code varchar(3), token uuid, extra json)`
	o := newCustomModule(t, "CREATE TABLE things "+columns, "CREATE TABLE things "+columns)
	o.exec(nil, `INSERT INTO things VALUES ('fine', 1.5, 0.1, true, -32768, 2147483647, 'é', 'ééé', '0a1b2c3d-0000-4000-8000-00000000000f', '{"a":  1}')`,
		"INSERT INTO things (id) VALUES ('odd') RETURNING id")
	refused := func(c copyFunc, where *moduledb.Server, column, value string) {
		t.Helper()
		o.exec(where, "UPDATE things SET "+column+" = "+value+" WHERE id = 'odd' RETURNING id")
		var unlike *dbcopy.IncompatibleError
		require.ErrorAs(t, o.copy(c), &unlike, "%s = %s", column, value)
		require.ErrorContains(t, unlike, `table things of module order cannot be copied: column `+column+` of the row with id = "odd"`)
		o.exec(where, "UPDATE things SET "+column+" = NULL WHERE id = 'odd' RETURNING id")
	}
	for _, odd := range [][2]string{
		{"price", "1234567.89"}, {"price", "1e300"}, {"paid", "2"}, {"small", "32768"}, {"medium", "2147483648"}, {"medium", "'many'"},
		{"note", "'a' || char(0) || 'b'"}, {"note", "CAST(x'ff' AS text)"}, {"code", "'abc '"},
		{"token", "'0A1B2C3D-0000-4000-8000-00000000000F'"}, {"extra", "'{'"},
	} {
		refused(copyTableToPostgres, nil, odd[0], odd[1])
	}
	require.NoError(t, o.copy(copyTableToPostgres))
	refused(toFiles, o.server, "weight", "'NaN'")
	refused(toFiles, o.server, "extra", "'1.50'") // SQLite would store this as a number in a column of that type
	require.NoError(t, o.copy(toFiles))
}

// The copy detects a trigger that adds rows to a table that was copied earlier.
func TestTriggerThatAddsRows(t *testing.T) {
	const tables = "CREATE TABLE audit (what text); CREATE TABLE things (id text)"
	o := newCustomModule(t, tables, tables+`;
		CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
		CREATE TRIGGER audit AFTER INSERT ON things FOR EACH ROW EXECUTE FUNCTION audit()`)
	o.exec(nil, "INSERT INTO things VALUES ('a') RETURNING id")
	require.ErrorContains(t, o.copy(copyTableToPostgres), "table audit")
}

func TestTablesThatReferToEachOther(t *testing.T) {
	testenv.Deep(t)
	const members = "CREATE TABLE members (id text PRIMARY KEY, team text NOT NULL REFERENCES teams (id) ON DELETE RESTRICT)"
	o := newCustomModule(t, "CREATE TABLE teams (id text PRIMARY KEY, owner text REFERENCES members (id));"+members,
		"CREATE TABLE teams (id text PRIMARY KEY, owner text);"+members+"; ALTER TABLE teams ADD FOREIGN KEY (owner) REFERENCES members (id)")
	o.exec(nil, "INSERT INTO teams VALUES ('red', NULL)", "INSERT INTO members VALUES ('ada', 'red')", "UPDATE teams SET owner = 'ada' RETURNING id")
	require.NoError(t, o.copy(copyTableToPostgres))
	require.Equal(t, "members_team_fkey FOREIGN KEY (team) REFERENCES teams(id) ON DELETE RESTRICT, teams_owner_fkey FOREIGN KEY (owner) REFERENCES members(id)",
		o.exec(o.server, "SELECT string_agg(conname || ' ' || pg_get_constraintdef(oid), ', ' ORDER BY conname) FROM pg_constraint WHERE contype = 'f'"))
	require.NoError(t, o.copy(toFiles))
	require.Equal(t, "ada", o.exec(nil, "SELECT owner FROM teams"))
}

// Earlier releases stored error texts that are not valid text, and no command can correct them.
func TestErrorTextsThatAreNotText(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := customModule{t, schema, t.TempDir(), database(t)}
	m := open(t, o.dir, nil)
	m.fill(t)
	m.close(t)
	const odd = "'a' || char(0) || 'b' || CAST(x'ff' AS text)"
	o.exec(nil, "UPDATE deliveries SET reason = "+odd, "UPDATE schedules SET outcome = "+odd, "SELECT 1")
	require.NoError(t, o.copy(copyTableToPostgres))
	require.Equal(t, "a\uFFFDb\uFFFD", o.exec(o.server, "SELECT DISTINCT reason FROM deliveries JOIN schedules ON reason = outcome"))
}

// The node has no lease, and had no connection when the copy checked for nodes. Its write waits, and then fails.
func TestNodeThatWritesDuringACopy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := customModule{t, schema, t.TempDir(), database(t)}
	open(t, o.dir, nil).close(t)
	require.NoError(t, o.copy(copyTableToPostgres))
	node := o.server.Database.Open(postgres.SessionOptions{Schema: "order", Name: "holon order n1", Patient: true}, 1)
	admin := o.server.Database.Open(postgres.SessionOptions{Name: "test", Loose: true}, 1)
	defer func() { require.NoError(t, errors.Join(admin.Close(), node.Close())) }()
	const ofNode = " FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'holon order n1'"

	var writes sync.WaitGroup
	defer writes.Wait()
	var refusal error
	_, err := toFiles.run(t, o.dir, o.server, func(step string) error {
		if step == "fill orders" { // currencies has been read
			writes.Go(func() { _, refusal = node.ExecContext(t.Context(), "INSERT INTO currencies VALUES ('JPY')") })
		}
		if step == "rename order" {
			require.Eventually(t, func() (waits bool) {
				return admin.QueryRowContext(t.Context(), "SELECT true"+ofNode+" AND wait_event_type = 'Lock'").Scan(&waits) == nil
			}, time.Minute, time.Millisecond)
		}
		return nil
	})
	require.NoError(t, err)
	writes.Wait()
	require.Error(t, refusal, "it was written to the schema that was replaced")
}

// If the standby has not confirmed the copy, the SQLite file stays in place.
func TestCopyThatTheStandbyLacks(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	pair := postgrestest.StartPair(t)
	config, err := postgres.Parse(pair.Database)
	require.NoError(t, err)
	o := customModule{t, schema, t.TempDir(), &moduledb.Server{Database: config, Writers: 1}}
	o.exec(nil, "INSERT INTO currencies VALUES ('JPY') RETURNING name")
	_, err = copyTableToPostgres.run(t, o.dir, o.server, func(step string) error {
		if step != "commit order" {
			return nil
		}
		pair.CancelWaits(t)
		return pair.Standby.Kill()
	})
	require.ErrorContains(t, err, "standby")
	require.ErrorContains(t, o.copy(copyTableToPostgres), "standby", "nor does the next copy take it for done")
	require.FileExists(t, filepath.Join(o.dir, "order.db"))
	pair.FailOver(t)
	require.NoError(t, o.copy(copyTableToPostgres))
	require.Equal(t, "2", o.exec(o.server, "SELECT count(*) FROM currencies"))
}
