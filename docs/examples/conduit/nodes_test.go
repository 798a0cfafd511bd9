package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/postgres/postgrestest"
)

// TestMoveBetweenSQLiteAndPostgres runs one site in three deployments, and copies its data from each to the next: three nodes on SQLite,
// two replicas on PostgreSQL, and one process on SQLite.
func TestMoveBetweenSQLiteAndPostgres(t *testing.T) {
	t.Parallel()
	dir, database := t.TempDir(), postgrestest.Database(t)

	send, stop := startNodes(t, []string{"--data-dir", dir}, "gateway", "user,profile", "article")
	exerciseAllRoutes(t, send, "1")
	old := client{t: t, send: send}.signUp("old")
	path := "/articles/" + old.do(201, "POST /articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["kept"]}}`).textAt("article.slug")
	// comment adds and deletes a comment. It checks that the ID of a deleted comment is not used again.
	last := 0.0
	comment := func() {
		added := old.do(201, "POST "+path+"/comments", `{"comment":{"body":"b"}}`)
		require.Greater(t, added.valueAt("comment.id"), last)
		last = added.valueAt("comment.id").(float64)
		old.do(204, "DELETE "+path+"/comments/"+added.textAt("comment.id"))
	}
	comment()

	for i, next := range []struct {
		from, to       string
		flags, modules []string
	}{
		{dir, database, []string{"--data-dir", dir, "--database", database}, []string{"gateway", "user,profile,article", "user,profile,article"}},
		{database, dir, []string{"--data-dir", dir}, []string{"gateway,user,profile,article"}},
	} {
		before := old.do(200, "GET /articles").value
		stop()
		if i == 0 {
			runConduit(t, "db", "init", database)
		}
		runConduit(t, "db", "copy", "--from", next.from, "--to", next.to)
		old.send, stop = startNodes(t, next.flags, next.modules...)
		require.Equal(t, before, old.do(200, "GET /articles").value, "the session and the articles are the same")
		comment()
		exerciseAllRoutes(t, old.send, strconv.Itoa(i+2))
	}
	stop()
}

func conduitCommand(args ...string) *exec.Cmd {
	c := exec.Command(os.Args[0], args...)
	c.Env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HOLON_") }), runAsConduitEnv+"=1")
	return c
}

func runConduit(t *testing.T, args ...string) {
	t.Helper()
	output, err := conduitCommand(args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// startNodes starts a process for each list of modules, and waits until all are ready. The first list must have the gateway.
func startNodes(t *testing.T, flags []string, modules ...string) (send sendFunc, stop func()) {
	t.Helper()
	var nodes []*exec.Cmd
	var admins []string
	public, seed := freeAddress(t), freeAddress(t)
	for i, list := range modules {
		admins = append(admins, freeAddress(t))
		addrFlags := []string{"--http-addr", public, "--gossip-addr", seed}
		if i > 0 {
			addrFlags = []string{"--gossip-addr", "127.0.0.1:0", "--join", seed}
		}
		node := conduitCommand(slices.Concat([]string{"run", "--name", "n" + strconv.Itoa(i), "-m", list, "--admin-addr", admins[i], "--node-addr", "127.0.0.1:0"}, addrFlags, flags)...)
		var output bytes.Buffer
		node.Stderr = &output
		require.NoError(t, node.Start())
		nodes = append(nodes, node)
		t.Cleanup(func() {
			_, _ = node.Process.Kill(), node.Wait() // the process has already exited unless the test failed
			if t.Failed() {
				t.Logf("%s: %s", list, &output)
			}
		})
		if i == 0 {
			awaitOK(t, admins[0], "/livez") // the first node must create the cluster before the others join
		}
	}
	for _, admin := range admins {
		awaitOK(t, admin, "/readyz")
	}
	return newHTTPSender(t, public), func() {
		for _, node := range nodes {
			require.NoError(t, node.Process.Signal(os.Interrupt))
			require.NoError(t, node.Wait())
		}
	}
}

func awaitOK(t *testing.T, admin, path string) {
	t.Helper()
	require.Eventually(t, func() bool {
		status, _ := newHTTPSender(t, admin)(http.MethodGet, path, "", "")
		return status == http.StatusOK
	}, time.Minute, 10*time.Millisecond, path)
}

// freeAddress reserves a loopback address until the test ends. The port is below the range from which the system assigns ports, so no
// other socket gets it by chance before a node listens there. A listener on a second port is the lock that keeps other tests away.
func freeAddress(t *testing.T) string {
	t.Helper()
	const firstPort, ports = 10000, 5000
	for range 100 {
		port := firstPort + rand.IntN(ports)
		lock, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+ports))
		if err != nil {
			continue
		}
		t.Cleanup(func() { require.NoError(t, lock.Close()) })
		if probe, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port)); err == nil {
			require.NoError(t, probe.Close())
			return probe.Addr().String()
		}
	}
	require.FailNow(t, "no free port")
	return ""
}

// newHTTPSender returns a sendFunc for an address. If there is no response, the sendFunc returns the status 0 and the error's text.
func newHTTPSender(t *testing.T, address string) sendFunc {
	return func(method, path, token, body string) (int, []byte) {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
		if err != nil {
			return 0, []byte(err.Error())
		}
		r.Header.Set("Content-Type", "application/json")
		if token != "" {
			r.Header.Set("Authorization", "Token "+token)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0, []byte(err.Error())
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return 0, []byte(err.Error())
		}
		return resp.StatusCode, text
	}
}
