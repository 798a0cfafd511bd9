package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/develop/chaos"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// startChaos runs holon chaos on two nodes in dir, until a file named done exists there. The load command leaves a temporary file, and
// a child that ignores SIGTERM. startChaos returns the process, its standard output, and a client of the gateway.
func startChaos(t *testing.T, dir string, env []string, flags ...string) (*demoProcess, *lockedBuffer, *apiClient) {
	t.Helper()
	const command = `(trap '' TERM; exec sleep 600) & touch "$TMPDIR/left"; echo "at $CHAOS_URL with $$ $!"
		echo "$CHAOS_SEED" > "$CHAOS_DIR/seed"; until [ -e done ]; do sleep 0.2; done`
	tmp, stdout := t.TempDir(), &lockedBuffer{}
	c := nodetest.Program{Path: "holon-with-brokers", Env: append(env, "TMPDIR="+tmp)}.
		Command(slices.Concat([]string{"chaos", "--apart", "order,user"}, flags, []string{"--", "sh", "-c", command})...)
	c.Dir, c.Stdout = dir, stdout
	d := &demoProcess{process: spawn(t, c), tmp: tmp, pids: make(map[int]bool)}
	output := d.AwaitOutputMatch(`at (http://\S+) with (\d+) (\d+)\n`)
	for _, word := range output[2:] {
		pid, err := strconv.Atoi(word)
		require.NoError(t, err)
		d.pids[pid] = true
	}
	return d, stdout, &apiClient{t: t, url: output[1]}
}

// TestChaos checks that holon chaos reports the route that a kill breaks, and does not touch the database, broker or backup in the
// configuration.
func TestChaos(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer func() { require.NoError(t, server.Close()) }()
	dir, backups := t.TempDir(), t.TempDir()
	database := fmt.Sprintf("postgres://shop@%s/shop", server.Addr())
	config := fmt.Sprintf("database: %s\nbackup: {to: %q}\noutlets:\n  crm: {topics: [user.created], kafka: {brokers: [%q], topic: users}}\n", database, backups, server.Addr())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "holon.yaml"), []byte(config), 0o600))

	// The check reaches exit 3 only if it finds the load command's file, and the event on these nodes.
	check := `grep -q 7 "$CHAOS_DIR/seed" && '` + binary + `' events ls | grep -q user.created && exit 3`
	env := []string{"HOLON_DATABASE=" + database, "DATABASE_URL=" + database, "HOLON_BACKUP_TO=" + backups, "HOLON_ADMIN=not an address"}
	d, stdout, ada := startChaos(t, dir, env, "--seed", "7", "--faults", "kill,repeat", "--config", "holon.yaml", "--check", check, "--narrow=false", "-o", "json")
	for _, code := range []int{201, 503} {
		require.Eventually(t, func() bool {
			a, err := ada.send("POST", "/users", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`, "Idempotency-Key", "once")
			return err == nil && a.code == code
		}, time.Minute, 300*time.Millisecond, "no %d in:\n%s", code, d)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "done"), nil, 0o600))
	require.Equal(t, exit.Failed, d.Wait(), "%s", d)

	var report chaos.Report
	require.NoError(t, json.Unmarshal([]byte(stdout.String()), &report), "%s", d)
	require.Equal(t, []chaos.Finding{{Kind: "check", Text: "the check failed (exit status 3)"}}, report.Findings, "%s", d)
	require.True(t, slices.ContainsFunc(report.Outages, func(o chaos.Outage) bool {
		return o.Fault == "kill:order" && slices.ContainsFunc(o.Failed, func(f chaos.FailedRequestGroup) bool {
			return f.Route == "POST /users" && f.Status == 503 && f.Call == "user.register"
		})
	}), "%s", stdout)
	require.True(t, strings.HasPrefix(report.RepeatCommand, "holon-with-brokers chaos --seed 7 --apart order,user --faults kill,repeat --config holon.yaml --check "), report.RepeatCommand)

	require.Regexp(t, "do not get these settings: .*database", d.FinalOutput())
	require.NoError(t, server.SetDeadline(time.Now().Add(50*time.Millisecond)))
	_, err = server.Accept()
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "nobody has connected to the database or the broker")
	left, err := os.ReadDir(backups)
	require.NoError(t, err)
	require.Empty(t, left)
	d.awaitNodesGone()
	d.requireCleanedUp()
}

// TestChaosWithARequestOnlyDuringTheCheck checks that holon chaos calls a run inconclusive if the only request came during the check.
func TestChaosWithARequestOnlyDuringTheCheck(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "done"), nil, 0o600))
	d, _, ada := startChaos(t, dir, nil, "--faults", "none", "--check", "echo check has begun; until [ -e asked ]; do sleep 0.05; done")
	d.AwaitOutput("check has begun")
	_, err := ada.send("GET", "/users/1", "")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "asked"), nil, 0o600))
	require.Equal(t, exit.Unavailable, d.Wait(), "%s", d)
	d.AwaitOutput("the run proves nothing")
	d.RequireOutputLacks("no findings")
}

// TestChaosInterruptedDuringAFreeze checks that an interrupt leaves no process or file behind, even while a node is frozen.
func TestChaosInterruptedDuringAFreeze(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	d, stdout, _ := startChaos(t, t.TempDir(), nil, "--faults", "freeze")
	folders, err := filepath.Glob(filepath.Join(d.tmp, "holon-chaos-*"))
	require.NoError(t, err)
	require.Len(t, folders, 1)
	nodes, err := admin.LocalNodeClients(testedProgram, folders[0])
	require.NoError(t, err)
	require.Len(t, nodes, 2)
	d.AwaitOutput("freeze:order")
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		return slices.ContainsFunc(nodes, func(n admin.Client) bool { return n.Get(ctx, "/members", &admin.MemberList{}) != nil })
	}, time.Minute, 50*time.Millisecond)

	d.Signal(os.Interrupt)
	require.Equal(t, exit.Interrupted, d.Wait(), "%s", d)
	require.Empty(t, stdout.String())
	d.awaitNodesGone() // the load command's child is an orphan, which the system reaps later
	d.pids[nodes[0].PID], d.pids[nodes[1].PID] = true, true
	d.requireCleanedUp()
}

// TestChaosFindsNothing checks that holon chaos has no findings for the demo's load under four seeds. A minute is long enough for
// every kind of fault.
func TestChaosFindsNothing(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for _, seed := range []string{"1", "2", "3", "4"} {
		t.Run(seed, func(t *testing.T) {
			t.Parallel()
			runBinary(t, binary, "chaos", "--seed", seed, "--for", "1m")
		})
	}
}
