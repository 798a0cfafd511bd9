package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/sqlprogram"
	"holon/transport/runtime/testkit/testenv"
)

// sqlReleases runs testdata/sqlprogram with release 0.6 and with this one.
type sqlReleases struct {
	t                       *testing.T
	old, current, schemaDir string
	// moreEnv has further variables for the program.
	moreEnv []string
}

func newSQLReleases(t *testing.T, old string) sqlReleases {
	return sqlReleases{t: t, old: old, current: "holon-sql", schemaDir: t.TempDir()}
}

func (r sqlReleases) addMigration(file, up string) {
	path := filepath.Join(r.schemaDir, file)
	require.NoError(r.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(r.t, os.WriteFile(path, []byte("-- +holon portable\n-- +goose Up\n"+up+"\n"), 0o600))
}

func (r sqlReleases) env() []string {
	return append([]string{sqlprogram.MigrationsVariable + "=" + r.schemaDir}, r.moreEnv...)
}

// serve starts a node, and requires the result of each statement. steps has a module, a statement and a result, again and again.
func (r sqlReleases) serve(binary, dir string, steps ...string) {
	r.t.Helper()
	node := startProgram(r.t, nodetest.Program{Path: binary, Env: r.env()}, dir)
	client := &apiClient{t: r.t, url: node.URL}
	for ; len(steps) > 0; steps = steps[3:] {
		require.Equal(r.t, steps[2], string(client.expect(200, "POST", "/"+steps[0]+"/", steps[1]).body), steps[1])
	}
	node.Stop()
}

// command returns the output of a command that must exit with code.
func (r sqlReleases) command(binary string, code int, args ...string) string {
	r.t.Helper()
	out, got := execInDir(r.t, r.t.TempDir(), r.env(), append([]string{binary}, args...)...)
	require.Equal(r.t, code, got, out)
	return out
}

// refusedStart returns the output of a node that must refuse its data.
func (r sqlReleases) refusedStart(binary, dir string, flags ...string) string {
	r.t.Helper()
	const free = "127.0.0.1:0"
	run := []string{"run", "--data-dir", dir, "--http-addr", free, "--admin-addr", free, "--node-addr", free, "--gossip-addr", free}
	return r.command(binary, 65, append(run, flags...)...)
}

func TestSQLAfterAnUpgrade(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	old := buildTestProgram(t, "0.6", "sqlprogram", "Main(%q)")
	t.Run("tenants on SQLite", func(t *testing.T) { upgradeTenantsOnSQLite(t, old) })
	t.Run("tenants on PostgreSQL", func(t *testing.T) { upgradeTenantsOnPostgres(t, old) })

	const people = `CREATE TABLE people (id bigserial PRIMARY KEY, name text NOT NULL, code varchar(3));
		CREATE UNIQUE INDEX people_by_name ON people (lower(name));`
	const funds = `CREATE TABLE funds (id bigserial PRIMARY KEY, amount numeric(20, 2) NOT NULL);`
	const addNoise, countPositive = `INSERT INTO funds (amount) VALUES (0.10 + 0.20 - 0.30) RETURNING amount`, `SELECT count(*) FROM funds WHERE amount > 0`
	const findName = `SELECT count(*) FROM people INDEXED BY people_by_name WHERE lower(name) = lower('öZLEM')`

	t.Run("a backup with an index on lower", func(t *testing.T) {
		t.Parallel()
		r := newSQLReleases(t, old)
		r.addMigration("people/00001_people.sql", people)
		dir, restored, before, after := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "0.6"), filepath.Join(t.TempDir(), "next")
		r.serve(r.old, dir, "people", `INSERT INTO people (name) VALUES ('Özlem'), ('МОСКВА'), ('Ann') RETURNING 'ok'`, "ok", "people", findName, "0")
		r.command(r.old, 0, "backup", "--stopped", "--data-dir", dir, "--to", before)

		r.command(r.current, 0, "backup", "verify", "--from", before)
		r.command(r.current, 0, "restore", "--from", before, "--data-dir", restored)
		r.command(r.current, 0, "compact", "--data-dir", restored)
		require.Contains(t, r.command(r.current, 0, "check", "--data-dir", restored), "holon 0.6 cannot come back")
		r.serve(r.current, restored, "people", findName, "1", "people", `DELETE FROM people WHERE name = 'МОСКВА' RETURNING lower(name)`, "москва")
		r.command(r.current, 0, "backup", "--stopped", "--data-dir", restored, "--to", after)
		r.command(r.current, 0, "backup", "verify", "--from", after)
		require.Contains(t, r.refusedStart(r.old, restored), "the rules for portable modules")
	})

	t.Run("rows that do not pass", func(t *testing.T) {
		t.Parallel()
		r := newSQLReleases(t, old)
		r.addMigration("archive/00001_people.sql", people)
		r.addMigration("people/00001_people.sql", people)
		dir := t.TempDir()
		r.serve(r.old, dir, "archive", `INSERT INTO people (name) VALUES ('Özlem') RETURNING 'ok'`, "ok",
			"people", `INSERT INTO people (name, code) VALUES ('Özlem', 'abc'), ('özlem', NULL), ('Ann', 'abcdefg') RETURNING 'ok'`, "ok")
		for _, out := range []string{r.command(r.current, 1, "check", "--data-dir", dir), r.refusedStart(r.current, dir)} {
			require.Contains(t, out, "the unique index people_by_name now has the same entry in the rows of people with id 1, 2")
			require.Contains(t, out, "the rows of people with id 3 have a value of code that does not fit the type varchar(3)")
			require.Contains(t, out, "UPDATE people SET code = substr(code, 1, 3) WHERE length(code) > 3;")
		}
		r.serve(r.old, dir, "archive", findName, "0", "people", findName, "1") // neither file has changed

		r.addMigration("people/00002_mend.sql", `UPDATE people SET name = 'özlem 2' WHERE id = 2;
			UPDATE people SET code = substr(code, 1, 3) WHERE length(code) > 3;`)
		r.serve(r.current, dir, "people", findName, "1", "people", `SELECT code FROM people WHERE id = 3`, "abc")
	})

	t.Run("back to 0.6, and upgraded again", func(t *testing.T) {
		t.Parallel()
		r := newSQLReleases(t, old)
		r.addMigration("fund/00001_funds.sql", funds)
		dir := t.TempDir()
		for range 2 {
			r.serve(r.old, dir, "fund", addNoise, "0.00", "fund", countPositive, "1")
			require.Contains(t, r.command(r.current, 0, "check", "--data-dir", dir), "get PostgreSQL's rules")
			r.serve(r.current, dir, "fund", addNoise, "0.00", "fund", countPositive, "0")
			require.NotContains(t, r.command(r.current, 0, "check", "--data-dir", dir), "get PostgreSQL's rules")
		}
	})
}
