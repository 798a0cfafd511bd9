package systemtest

import (
	"crypto/ed25519"
	"database/sql"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
	"holon/transport/runtime/testkit/testenv"
)

// TestDataSurvivesKill checks that the account, token, order and idempotency key of the tutorial survive a kill -9.
func TestDataSurvivesKill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	placed := ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", "first")
	path := placed.header.Get("Location")
	require.Equal(t, "/orders/"+placed.field(t, "id"), path)
	require.Equal(t, id, placed.field(t, "user_id"))
	before := ada.expect(200, "GET", path, "")
	node.AwaitEventsDelivered()
	profile := ada.expect(200, "GET", "/users/"+id, "")

	node.Kill()
	node = start(t, dir)
	ada.url = node.URL
	require.Equal(t, string(before.body), string(ada.expect(200, "GET", path, "").body), "the token and the order outlive the process")
	require.Equal(t, string(profile.body), string(ada.expect(200, "GET", "/users/"+id, "").body))
	again := ada.expect(201, "POST", "/orders", oneBookOrder, "Idempotency-Key", "first")
	require.Equal(t, "true", again.header.Get("Idempotent-Replayed"))
	require.Equal(t, string(placed.body), string(again.body))

	require.Contains(t, runHolon(t, "user", "promote", "ada@example.com", "--data-dir", dir), "is an admin from the next sign-in on")
	ada.expect(403, "GET", "/users", "")
	ada.signIn("ada@example.com")
	ada.expect(200, "GET", "/users", "")
	require.Equal(t, "confirmed", ada.expect(200, "POST", path+"/confirm", "").field(t, "status"))
	require.Contains(t, ada.expect(409, "POST", path+"/cancel", "").field(t, "detail"), "the order is confirmed")

	require.Contains(t, runHolon(t, "health", "--data-dir", dir), "node n1 is ready")
	node.Stop()
}

// TestSecondSignal checks that a second signal cuts short a stop that waits for a request.
func TestSecondSignal(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	one := start(t, t.TempDir())
	conn, err := net.Dial("tcp", strings.TrimPrefix(one.URL, "http://"))
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	// A request whose body never arrives keeps the stop waiting.
	_, err = conn.Write([]byte("POST /users HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 10\r\n\r\n{"))
	require.NoError(t, err)
	ada := &apiClient{t: t, url: "http://" + one.Admin}
	require.Eventually(t, func() bool {
		return strings.Contains(string(ada.expect(200, "GET", "/metrics", "").body), `holon_http_requests_in_flight{method="POST",route="/users"} 1`)
	}, time.Minute, 5*time.Millisecond)
	one.Signal(syscall.SIGTERM)
	one.AwaitOutput("a second signal stops at once")
	one.Signal(syscall.SIGINT) // counts as the same signal, which wrappers often pass on twice
	<-time.After(2 * node.DuplicateSignalWindow)
	one.Signal(syscall.SIGINT)
	require.Equal(t, exit.Failed, one.Wait(), "%s", one)
	one.AwaitOutput("stopped at once by a second signal")
}

// TestSignalWhileStarting checks that a signal cancels a start that waits for a database lock.
func TestSignalWhileStarting(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	node.Kill()
	other, err := sql.Open("sqlite", filepath.Join(dir, "user.db"))
	require.NoError(t, err)
	defer func() { _ = other.Close() }()
	tx, err := other.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "DELETE FROM accounts") // the write lock that the start will wait for
	require.NoError(t, err)
	defer func() { _ = tx.Rollback() }()

	node = launch(t, dir, "--log-level", "debug")
	node.AwaitOutput(`step="health port"`)
	node.Signal(syscall.SIGTERM)
	node.Stop()
	node.AwaitOutput("start cancelled")
}

// TestDataDirInUse checks that a second process cannot open a module's data, and that its error names the node that has it.
func TestDataDirInUse(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	start(t, dir)
	second := launch(t, dir, "--name", "n2")
	require.Equal(t, exit.InUse, second.Wait())
	second.AwaitOutput("node n1")
	same := launch(t, dir)
	require.Equal(t, exit.InUse, same.Wait(), "the name is taken too")
}

// TestPorts checks that a busy default port falls back to another one, and that a busy configured port is an error.
func TestPorts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	one := start(t, t.TempDir())
	taken := strings.TrimPrefix(one.URL, "http://")
	asked := launch(t, t.TempDir(), "--http-addr", taken)
	require.Equal(t, exit.Failed, asked.Wait())
	asked.AwaitOutput(taken + " is in use (http.addr from flag --http-addr)")
	defaultPort := nodetest.Program{Path: binary, Prepare: func(c *exec.Cmd) { nodetest.RemoveFlags(c, "--http-addr") }}
	first, second := defaultPort.Start(t, t.TempDir()), defaultPort.Start(t, t.TempDir())
	a, b := urlPort(t, first.URL), urlPort(t, second.URL)
	require.NotEqual(t, a, b)
	require.Zero(t, (a-b)%ports.PortStride, "ports step in strides: %d, %d", a, b)
}

func urlPort(t *testing.T, url string) int {
	t.Helper()
	_, text, err := net.SplitHostPort(strings.TrimPrefix(url, "http://"))
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	return port
}

// TestGatewayUsesStoredKeys checks that a gateway without the user module verifies tokens with the keys of an earlier run, and returns
// 503 if it lacks a token's key.
func TestGatewayUsesStoredKeys(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	alone := start(t, dir, "-m", "gateway")
	nobody := &apiClient{t: t, url: alone.URL, token: "eyJhbGciOiJFZERTQSIsImtpZCI6IngifQ." +
		base64.RawURLEncoding.EncodeToString([]byte(`{"iss":"`+user.Issuer+`"}`)) + ".AAAA"}
	require.Equal(t, "no_keys", nobody.expect(503, "GET", "/orders", "").field(t, "code"))
	alone.Kill()

	whole := start(t, dir)
	ada := &apiClient{t: t, url: whole.URL}
	id := ada.register("ada@example.com")
	ada.expect(200, "GET", "/users/"+id, "")
	whole.Kill()
	alone = start(t, dir, "-m", "gateway")
	ada.url = alone.URL
	require.Equal(t, "module_unavailable", ada.expect(503, "GET", "/users/"+id, "").field(t, "code"))
	nobody.url = alone.URL
	require.Equal(t, "no_keys", nobody.expect(503, "GET", "/users/"+id, "").field(t, "code"), "user may have added this token's key")
	signed := ada.token[:strings.LastIndex(ada.token, ".")]
	nobody.token = signed + "." + base64.RawURLEncoding.EncodeToString(make([]byte, ed25519.SignatureSize))
	nobody.expect(401, "GET", "/users/"+id, "")
}

// TestStopCountsDown checks that a stopping node serves until the load balancer's grace period ends, finishes an incoming request, and
// logs what it waits for.
func TestStopCountsDown(t *testing.T) {
	testenv.Deep(t) // not parallel: it checks a promised duration
	dir := t.TempDir()
	node := start(t, dir, "--lb-grace", "2s")
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	admin := &apiClient{t: t, url: "http://" + node.Admin}

	conn, err := net.Dial("tcp", strings.TrimPrefix(node.URL, "http://"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "POST /orders HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		ada.token, len(oneBookOrder))
	require.NoError(t, err)
	inFlight := func() bool {
		return strings.Contains(string(admin.expect(200, "GET", "/metrics", "").body), `holon_http_requests_in_flight{method="POST",route="/orders"} 1`)
	}
	require.Eventually(t, inFlight, time.Minute, 5*time.Millisecond)

	node.Signal(syscall.SIGTERM)
	notReady := func() bool {
		a, err := admin.send("GET", "/readyz", "")
		return err == nil && a.code == http.StatusServiceUnavailable
	}
	require.Eventually(t, notReady, time.Minute, 5*time.Millisecond)
	require.Equal(t, "not_ready", ada.expect(503, "GET", "/health?ready=true", "").field(t, "code"), "for who sees this port only")
	ada.expect(200, "GET", "/orders", "") // on an existing connection
	fresh := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(fresh.CloseIdleConnections)
	require.True(t, ada.sendOnce(fresh, "GET", "/orders", "", 200), "on a new one")

	for _, wantText := range []string{"stopping: waiting for=readiness left=", `stopping: waiting for=requests left=1`, "requests=1"} {
		node.AwaitOutput(wantText)
	}
	_, err = conn.Write([]byte(oneBookOrder))
	require.NoError(t, err)
	answer := make([]byte, 12)
	_, err = conn.Read(answer)
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1 201", string(answer))
	require.Equal(t, exit.OK, node.Wait())
	node = start(t, dir)
	ada.url = node.URL
	require.Len(t, ada.allOrders(), 1)
}

// TestStoppedNodesLeaveNoGoroutines checks that stopped nodes leak no goroutines. It runs a cluster on SQLite and PostgreSQL in this
// process, and TestMain checks for leaks after all tests.
func TestStoppedNodesLeaveNoGoroutines(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	front, back := &inProcessNode{apiClient: apiClient{t: t}, program: testedProgram}, &inProcessNode{apiClient: apiClient{t: t}, program: testedProgram}
	front.start(t, "modules: [gateway, registry, user]")
	back.start(t, "modules: [order]", "--name", "n2", "--join", front.gossip, "--database", newDatabase(t))
	id := front.register("ada@example.com")
	require.Eventually(t, func() bool { // on a busy machine, gossip can take longer than a call waits for an instance
		a, err := front.send("GET", "/orders", "")
		return err == nil && a.code == http.StatusOK
	}, time.Minute, 10*time.Millisecond, "the gateway does not reach order")
	front.expect(http.StatusCreated, "POST", "/orders", oneBookOrder)
	back.awaitDelivered()
	require.Len(t, front.requireCounted(id), 1)
}

// TestSlowStorageOpen checks that a node which takes minutes to check a store's references reports that, and stops at once on a
// signal.
func TestSlowStorageOpen(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	start(t, dir).Stop()
	path := filepath.Join(dir, "order.db")
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	for _, statement := range []string{
		`CREATE TABLE many (id INTEGER PRIMARY KEY)`,
		`CREATE TABLE few (id TEXT PRIMARY KEY)`,
		`INSERT INTO few VALUES ('1000000')`,
		`INSERT INTO many (id) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT i FROM n`,
		// Each row computes a megabyte before its reference can be checked.
		`ALTER TABLE many ADD COLUMN refers TEXT AS (length(hex(zeroblob(500000 + id * 0)))) REFERENCES few (id)`,
		`UPDATE holon_store SET unchecked = 1`,
	} {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	require.NoError(t, db.Close())

	node := launch(t, dir)
	node.AwaitOutput("storage of order, checking references")
	recorded, err := admin.LocalNodeClients(testedProgram, dir)
	require.NoError(t, err)
	require.Len(t, recorded, 1)
	require.Len(t, admin.RespondingNodes(t.Context(), recorded), 1, "/livez answers")
	var r admin.ReadinessReply
	require.NoError(t, recorded[0].Get(t.Context(), "/readyz", &r))
	require.Equal(t, "not ready", r.Status)
	require.Contains(t, r.Faults["order"], "not open yet: checking references")
	require.Contains(t, r.Faults["node"], "starting: storage of order, checking references")
	require.Contains(t, runCLIInDir(t, dir, exit.Failed, "health"), "checking references")
	require.Contains(t, runCLIInDir(t, dir, exit.Failed, "why-not-ready", "order"), "checking references")
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "describe"), "checking references")
	node.Stop()

	db, err = sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `DROP TABLE many`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	start(t, dir).Stop()
}
