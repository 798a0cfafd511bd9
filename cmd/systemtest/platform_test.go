package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres/postgrestest"
)

// TestDatabaseOfAPlatform has a user on the server by the file's address, finds the same one by DATABASE_URL on request, and none without.
func TestDatabaseOfAPlatform(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	database, file := postgrestest.Database(t), filepath.Join(t.TempDir(), "database")
	require.NoError(t, os.WriteFile(file, []byte(database+"\r\n"), 0o600))
	verb := func(args ...string) string {
		c := exec.Command(binary, append(args, "--config", "none")...)
		c.Env = append(nodetest.CleanEnv(), "HOLON_DATABASE_FILE="+file)
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	run := func(env ...string) (*process, *person) {
		p := startWithEnv(t, env, t.TempDir(), "-m", "gateway,user")
		return p, &person{t: t, url: p.URL}
	}
	const signIn = `{"email":"ada@example.com","password":"correct horse"}`
	require.Contains(t, verb("db", "init"), "next: holon run\n")
	p, ada := run("HOLON_DATABASE_FILE=" + file)
	ada.register("ada@example.com")
	require.Equal(t, "node n1 is ready\n", verb("health", "--data-dir", p.Dir))
	p.Stop()

	p, ada = run("DATABASE_URL="+database, "HOLON_PLATFORM_VARIABLES=true")
	ada.ask(201, "POST", "/sessions", signIn)
	p.Stop()

	p, ada = run("DATABASE_URL=" + database)
	ada.ask(401, "POST", "/sessions", signIn)
	require.FileExists(t, filepath.Join(p.Dir, storage.FileOf("user")))
	p.AwaitOutput("the variable DATABASE_URL is ignored")
	p.RequireNoOutput(database)
}
