package postgrestest

import (
	"bufio"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/pgserver"
)

// Pooler starts PgBouncer in front of the server at the URL address, which must name a single host. It returns the URL that reaches
// the database through PgBouncer until the test ends. mode is "session" or "transaction". settings are lines of pgbouncer.ini, such as
// "default_pool_size=2". Clients need no password. If PgBouncer is not installed, the test is skipped, or fails in CI.
func Pooler(t testing.TB, address, mode string, settings ...string) string {
	t.Helper()
	bin, err := exec.LookPath("pgbouncer")
	if err != nil {
		if bin, err = exec.LookPath("/usr/sbin/pgbouncer"); err != nil {
			pgserver.SkipMissingProgram(t, "PgBouncer", "apt-get install pgbouncer")
		}
	}
	u := parseAddress(t, address)
	dir := pgserver.TempDir(t)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	port, err := pgserver.FreePort()
	require.NoError(t, err)
	// PgBouncer's user file lists only the user from the address. PgBouncer connects as that user to look up all other users on the
	// server.
	password, _ := u.User.Password()
	users := fmt.Sprintf("\"%s\" \"%s\"\n", u.User.Username(), strings.ReplaceAll(password, `"`, `""`))
	ini := fmt.Sprintf(`[databases]
* = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = users
auth_user = %s
pool_mode = %s
%s
`, u.Hostname(), u.Port(), port, u.User.Username(), mode, strings.Join(settings, "\n"))
	for name, text := range map[string]string{"users": users, "pgbouncer.ini": ini} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	runPooler(t, pgserver.Command(dir, bin, "pgbouncer.ini"))
	u.Host = fmt.Sprintf("127.0.0.1:%d", port)
	return u.String()
}

// runPooler starts PgBouncer, waits until it accepts connections, and kills it when the test ends.
func runPooler(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var reading sync.WaitGroup
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // the process may have exited already
		reading.Wait()
		_ = cmd.Wait() // a killed process always gives an error
	})
	output := ""
	for scanner := bufio.NewScanner(log); scanner.Scan(); {
		if strings.Contains(scanner.Text(), "process up") {
			reading.Go(func() { _, _ = io.Copy(io.Discard, log) }) // drain the log until the process exits
			return
		}
		output += "\n" + scanner.Text()
	}
	t.Fatal("PgBouncer did not start:" + output)
}

// parseAddress parses a URL, and fails the test unless the URL has exactly one host and a port.
func parseAddress(t testing.TB, address string) *url.URL {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil || u.Port() == "" || strings.Contains(u.Host, ",") {
		t.Fatalf("%q is not a URL with one host and its port", address)
	}
	return u
}
