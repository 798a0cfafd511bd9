package systemtest

import (
	"encoding/json"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// startGuestModules starts and stops an embedded node, and returns its log. Each module has the migration of step 4 in docs/adopt.md.
func startGuestModules(t *testing.T, settings map[string]string, names ...string) (string, error) {
	t.Helper()
	migrations, err := fs.Sub(inviteFiles, "testdata/invite")
	require.NoError(t, err)
	p := cmd.Program{Name: "calendar"}
	for _, name := range names {
		p.Modules = append(p.Modules, modules.New(contract.Contract{Module: name, Major: 1}, modules.Database(migrations)))
	}
	var log lockedBuffer
	node, err := p.Start(t.Context(), cmd.StartOptions{Settings: settings, Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err == nil {
		err = node.Stop()
	}
	return log.String(), err
}

// TestEmbeddedNodeOnARecreatedDatabase follows the advice of refused starts. It is not parallel, because it sets a variable.
func TestEmbeddedNodeOnARecreatedDatabase(t *testing.T) {
	testenv.Slow(t)
	settings := embeddedSettings(t, t.TempDir())
	settings["database"] = postgrestest.Database(t)
	start := func(newStore string) (string, error) {
		t.Setenv("HOLON_NEW_STORE", newStore)
		return startGuestModules(t, settings, "invite", "thank")
	}
	log, err := start("invite")
	require.NoError(t, err)
	require.Contains(t, log, "HOLON_NEW_STORE is ignored")

	runSQL(t, settings["database"], `DROP SCHEMA invite, thank CASCADE`)
	for _, ignored := range []string{"", "invite,thank", "invite,thank@2020-01-01T00:00:00Z", "invite,thank@2999-01-01T00:00:00Z"} {
		_, err = start(ignored)
		require.ErrorContains(t, err, "--database-prefix is the setting database_prefix", ignored)
	}
	for range 2 { // each refusal names one more module
		require.ErrorContains(t, err, "HOLON_NEW_STORE=")
		_, err = start(regexp.MustCompile(`HOLON_NEW_STORE=(\S+Z)`).FindStringSubmatch(err.Error())[1])
	}
	require.NoError(t, err)

	runSQL(t, settings["database"], `INSERT INTO invite.guests (email) VALUES ('ada@example.com'); INSERT INTO invite.holon_programs VALUES ('other')`)
	log, err = start("")
	require.NoError(t, err)
	require.Contains(t, log, "HOLON_NEW_STORE=invite@", "a hint in the log")
}

func TestStockBinaryKnowsTheModulesOfAnEmbeddedNode(t *testing.T) {
	testenv.Deep(t)
	dir, config := t.TempDir(), filepath.Join(t.TempDir(), "holon.yaml")
	settings := embeddedSettings(t, dir)
	settings["modules"] = "app,gateway"
	all := []modules.Module{modules.New(contract.Contract{Module: "app", Major: 1}), modules.New(contract.Contract{Module: "invite", Major: 1})}
	node := startEmbedded(t, settings, all...)
	require.NoError(t, os.WriteFile(config, []byte("modules: app,gateway\n"), 0o600))
	for _, command := range []string{"describe", "members", "events ls", "config show", "token ls", "restart app", "log-level debug"} {
		require.NotContains(t, runCLIArgs(t, exit.OK, append(strings.Fields(command), "--config", config, "--data-dir", dir)...), "has an error")
	}
	require.Contains(t, runCLI(t, exit.Usage, dir, "move", "invit", "--to", "first"), "use app, invite")

	var token operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, exit.OK, dir, "token", "create", "-m", "invite", "-o", "json")), &token))
	t.Setenv("HOLON_TOKEN", token.Token)
	second := embeddedSettings(t, t.TempDir())
	second["name"], second["modules"], second["join"] = "second", "invite", token.Join
	startEmbedded(t, second, all...)
	require.Eventually(t, func() bool { return strings.Contains(runCLI(t, exit.OK, dir, "members"), "second") }, time.Minute, 10*time.Millisecond)
	require.Contains(t, runCLI(t, exit.Failed, dir, "move", "app", "--to", "second"), "--join is the setting join", "a hint from the admin port")
	runCLI(t, exit.OK, dir, "drain", "first")
	require.Contains(t, runCLI(t, exit.Failed, dir, "health"), "(holon undrain first)")
	require.NoError(t, node.Stop())

	require.Regexp(t, `(?s)--token is the variable HOLON_TOKEN.*run -m invite `, runCLI(t, exit.OK, dir, "token", "create", "-m", "invite"))
	require.Contains(t, runCLI(t, exit.OK, dir, "token", "create", "-m", "all"), "-m app,gateway,invite ")
	require.Contains(t, runCLI(t, exit.Config, dir, "token", "create", "-m", "invit"), `did you mean "invite"`)
	require.Contains(t, runCLI(t, exit.OK, dir, "cluster", "bundle", "second=invite", "--to", t.TempDir()), "for invite")
	require.Contains(t, runCLI(t, exit.Config, dir, "run", "-m", "invite"), "unknown module")
}

// TestForeignKeysOfAMovedTable checks that a start names the keys in both directions, and that they cannot leave a restore half done.
func TestForeignKeysOfAMovedTable(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	database, dir, settings := postgrestest.Database(t), t.TempDir(), embeddedSettings(t, t.TempDir())
	settings["database"] = database
	runSQL(t, database, `CREATE TABLE hosts (id int PRIMARY KEY); CREATE TABLE guests (email text PRIMARY KEY,
			host int REFERENCES hosts ON DELETE CASCADE, partner text REFERENCES guests);
		CREATE TABLE seats (guest text REFERENCES guests) PARTITION BY LIST (guest); CREATE TABLE other_seats PARTITION OF seats DEFAULT;
		INSERT INTO hosts VALUES (1); INSERT INTO guests VALUES ('ada@example.com', 1)`)
	advised := func() []string {
		log, err := startGuestModules(t, settings, "invite")
		require.NoError(t, err)
		return regexp.MustCompile(`ALTER TABLE \S+ DROP CONSTRAINT [\w ]+`).FindAllString(log, -1)
	}
	require.Equal(t, []string{
		"ALTER TABLE guests DROP CONSTRAINT IF EXISTS guests_host_fkey", "ALTER TABLE public.seats DROP CONSTRAINT IF EXISTS seats_guest_fkey",
	}, advised())

	runDocumented := func(page, heading string) (string, int) {
		script := strings.Join(documentedCommands(t, page, heading)[0], "\n")
		return execInDir(t, dir, nil, "sh", "-c", strings.NewReplacer("order", "invite", "-d holon", "-d '"+database+"'").Replace(script))
	}
	out, code := runDocumented("backups.md", "Dump the database")
	require.Zero(t, code, out)
	runSQL(t, database, `DELETE FROM hosts`)
	out, _ = runDocumented("reference/restores.md", "Restore one schema")
	require.Contains(t, out, `violates foreign key constraint "guests_host_fkey"`)
	require.Len(t, advised(), 2, "the live schema is unchanged")

	runSQL(t, database, `INSERT INTO hosts VALUES (1)`)
	out, code = runDocumented("reference/restores.md", "Restore one schema")
	require.Zero(t, code, out)
	statements := advised()
	require.Len(t, statements, 3, "two keys have stayed with the renamed schema")
	runSQL(t, database, "SET search_path = invite;"+strings.Join(statements, ";"))
	require.Empty(t, advised())
	require.Equal(t, 1, queryValue[int](t, openDatabase(t, database), `SELECT count(*) FROM invite.guests`))
}
