//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// newAuthorityDir returns a data dir with an authority that has issued these bundles.
func newAuthorityDir(t *testing.T, bundles ...string) string {
	t.Helper()
	ca := t.TempDir()
	runCLIInDir(t, ca, exit.OK, "cluster", "init")
	runCLIInDir(t, ca, exit.OK, append([]string{"cluster", "bundle", "--to", t.TempDir()}, bundles...)...)
	return ca
}

func authorityText(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(credentials.AuthorityPath(dir))
	require.NoError(t, err)
	return string(text)
}

// TestRemoveChecksNames checks that holon cluster remove changes nothing if a name is unknown, and lists the nodes that a removal
// affects.
func TestRemoveChecksNames(t *testing.T) {
	t.Parallel()
	ca := newAuthorityDir(t, "c-gateway=gateway", "c-order=order", "billing=order")
	before := authorityText(t, ca)
	for name, wantText := range map[string]string{
		"c":             "did you mean c-gateway or c-order?",
		"c.example.com": "did you mean c-gateway or c-order?",
		"biling":        "did you mean billing?",
		"z":             "it knows billing, c-gateway, c-order",
	} {
		output := runCLIInDir(t, ca, exit.Failed, "cluster", "remove", "billing", name)
		require.Contains(t, output, fmt.Sprintf("nothing was removed: %s has no record of a node %q; %s", ca, name, wantText))
	}
	// A single replica cannot be removed: it would renew its certificate as its group.
	require.Contains(t, runCLIInDir(t, ca, exit.Failed, "cluster", "remove", "order+1", "--force"), "holon cluster remove --group order")
	require.Equal(t, before, authorityText(t, ca))

	output := runCLIInDir(t, ca, exit.OK, "cluster", "remove", "c-order", "c-gateway", "c-order")
	require.Contains(t, output, "Locked out from then on: c-gateway, c-order\n")
	require.Contains(t, output, "need a new file from holon cluster bundle before then, or sooner if an earlier rotation or removal said so: billing\n")
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "remove", "c-order"), "Locked out from then on: c-order\nRemoved earlier: c-gateway\n")

	runCLIInDir(t, ca, exit.OK, "cluster", "bundle", "c-gateway=gateway", "--to", t.TempDir())
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "rotate"), "said so: billing, c-gateway\n")
}

// TestRemoveWithoutARecord checks that nodes can be removed from a cluster of an earlier release, which has no record of issued
// certificates.
func TestRemoveWithoutARecord(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	ca, to := t.TempDir(), t.TempDir()
	first := start(t, ca, "--name", "first", "-m", "registry", "--insecure-network")
	seed := first.GossipAddr()
	runCLIInDir(t, ca, exit.OK, "cluster", "bundle", "runs=registry", "down=registry", "--to", to)
	var made operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(runCLIInDir(t, ca, exit.OK, "token", "create", "-m", "registry", "-o", "json")), &made))
	start(t, t.TempDir(), "--name", "joined", "-m", "registry", "--join", seed, "--token", made.Token).Stop()
	start(t, t.TempDir(), "--name", "runs", "-m", "registry", "--join", seed, "--bundle", filepath.Join(to, "runs.pem"))
	issued, err := os.ReadFile(filepath.Join(ca, datadir.AuthorityDir, credentials.IssuedFile))
	require.NoError(t, err)
	require.Contains(t, string(issued), `"node":"joined"`)
	require.NoError(t, os.Remove(filepath.Join(ca, datadir.AuthorityDir, credentials.IssuedFile)))

	require.Contains(t, runCLIInDir(t, ca, exit.Failed, "cluster", "remove", "first"), "node first cannot be locked out")
	output := runCLIInDir(t, ca, exit.OK, "cluster", "remove", "joined", "runs")
	require.Contains(t, output, "Locked out from then on: joined, runs\n")
	require.Contains(t, output, "!! node first runs with --insecure-network")
	require.Contains(t, output, "!! node runs runs on this machine")
	require.Contains(t, runCLIInDir(t, ca, exit.Failed, "cluster", "remove", "down"), "add --force")
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "remove", "down", "--force"), "Locked out from then on: down\n")
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "remove", "first", "--force"), "!! node first is not locked out while it runs in")
	require.Contains(t, runCLIInDir(t, ca, exit.Usage, "cluster", "remove", "", "--force"), "a name is empty")

	down, err := trust.File(filepath.Join(to, "down.pem"), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	b, err := down.Bundle()
	require.NoError(t, err)
	_, err = b.Renew(t.Context(), new(net.Dialer).DialContext, seed)
	require.ErrorContains(t, err, "node down was removed at")
}

// TestRecordOfCertificates checks that the record of issued certificates is read in its first format, even with a truncated last line.
func TestRecordOfCertificates(t *testing.T) {
	t.Parallel()
	ca := t.TempDir()
	runCLIInDir(t, ca, exit.OK, "cluster", "init")
	require.NoError(t, os.WriteFile(filepath.Join(ca, "cluster", "issued.jsonl"), []byte(`
{"node":"b","how":"request","at":"2026-12-25T18:00:00Z"}
{"node":"c","how":"bundle","at":"2026-12-25T18:00:00Z","until":"2126-12-25T18:00:00Z"}
{"node":"d","how":"removed","at":"2026-12-25T18:00:00Z"}
{"node":"e","ho`), 0o600))
	runCLIInDir(t, ca, exit.OK, "cluster", "bundle", "f=order", "--to", t.TempDir())
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "remove", "b"),
		"on: b\nRemoved earlier: d\n"+
			"These nodes need a new file from holon cluster bundle before then, or sooner if an earlier rotation or removal said so: c, f\n")
}

// TestConcurrentRemovals checks that concurrent runs of holon cluster remove all take effect.
func TestConcurrentRemovals(t *testing.T) {
	t.Parallel()
	names := []string{"p", "q", "r", "s", "t", "u"}
	var bundles []string
	for _, name := range names {
		bundles = append(bundles, name+"=order")
	}
	ca := newAuthorityDir(t, bundles...)
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() { runCLIInDir(t, ca, exit.OK, "cluster", "remove", name) })
	}
	all.Wait()
	require.Equal(t, len(names), strings.Count(authorityText(t, ca), "BEGIN HOLON REMOVED NODE"))
}

// TestRemoveAsRoot checks that cluster commands run by root leave files that the node's user owns. Otherwise a removal would not take
// effect.
func TestRemoveAsRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const nobody = 65534
	ca := t.TempDir()
	runCLIInDir(t, ca, exit.OK, "cluster", "init")
	for _, path := range []string{ca, filepath.Join(ca, datadir.AuthorityDir), credentials.AuthorityPath(ca)} {
		require.NoError(t, os.Chown(path, nobody, nobody))
	}
	for _, args := range [][]string{
		{"cluster", "bundle", "b=order", "--to", t.TempDir()}, {"cluster", "remove", "b"}, {"cluster", "rotate"}, {"token", "create", "-m", "order"},
	} {
		runCLIInDir(t, ca, exit.OK, args...)
		require.NoError(t, filepath.WalkDir(filepath.Join(ca, datadir.AuthorityDir), func(path string, _ fs.DirEntry, err error) error {
			var s syscall.Stat_t
			require.NoError(t, syscall.Stat(path, &s))
			require.EqualValues(t, nobody, s.Uid, "%s after %v", path, args)
			return err
		}))
	}
}

// TestRotateAndRemoveWithoutAPause checks that a remaining node stays in the cluster through a rotation and two removals in a row.
// Under make prove it adds a removal right after that node's renewal, and checks that a running and a stopped removed node are locked
// out.
func TestRotateAndRemoveWithoutAPause(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const ttl = 40 * time.Second
	onMachine(t, func(m *machine) {
		f := newFiveNodeCluster(m)
		f.start("a")
		f.awaitMembers(f.folders["a"], "a", "a")
		for _, name := range []string{"b", "c", "d"} {
			f.start(name, "--token", f.createToken(f.folders["a"], fiveNodeModules[name]).Token)
		}
		f.awaitMembers(f.folders["a"], "a", "a", "b", "c", "d")
		_, ada := f.signUp(f.httpAddr("a"))
		f.stop("c", syscall.SIGTERM)
		change := func(args ...string) {
			if out, code := f.runCommand(f.folders["a"], append([]string{"cluster"}, args...)...); code != 0 {
				f.fail("%v: %s", args, out)
			}
		}
		change("rotate")
		change("remove", "c", "--ttl", ttl.String())
		change("remove", "d", "--ttl", ttl.String())
		f.running["b"].AwaitOutput("certificate renewed")
		f.running["d"].AwaitOutput("node d was removed at")
		f.expect(f.httpAddr("a"), 201, "POST", "/orders", ada, oneBookOrder)
		if !testenv.Proving() {
			return
		}
		change("remove", "d", "--ttl", ttl.String())
		<-time.After(ttl + 15*time.Second)
		f.awaitMembers(f.folders["a"], "a", "a", "b")
		f.run("c", f.folders["c"], "-m", fiveNodeModules["c"], "--listen", "10.9.0.3", "--http-addr", f.httpAddr("c"))
		f.running["c"].AwaitOutput("node c was removed at") // c contacts a, although it has no seed and sees only d
		f.expect(f.httpAddr("c"), 503, "POST", "/orders", ada, oneBookOrder)
		f.expect(f.httpAddr("a"), 201, "POST", "/orders", ada, oneBookOrder)
		f.awaitMembers(f.folders["b"], "b", "a", "b")
		f.stopCounts["c"], f.stopCounts["d"] = 1, 1
		f.requireNoUnexpectedLoss(f.running["a"])
	})
}

// TestRemovalEndsTokens checks that a removed node cannot join again with a token that has uses left. The test updates the token's
// last part, which only identifies the authority and is no secret.
func TestRemovalEndsTokens(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ca := t.TempDir()
	seed := start(t, ca, "--name", "first", "-m", "registry").GossipAddr()
	create := func() string {
		var made operate.CreatedToken
		require.NoError(t, json.Unmarshal([]byte(runCLIInDir(t, ca, exit.OK, "token", "create", "-m", "registry", "--uses", "5", "-o", "json")), &made))
		return made.Token
	}
	old := create()
	start(t, t.TempDir(), "--name", "lost", "-m", "registry", "--join", seed, "--token", old).Stop()
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "cluster", "remove", "lost"), "These tokens have ended")
	fresh := create()
	start(t, t.TempDir(), "--name", "new", "-m", "registry", "--join", seed, "--token", fresh)

	patched := old[:strings.LastIndex(old, ".")] + fresh[strings.LastIndex(fresh, "."):]
	back := launch(t, t.TempDir(), "--name", "back", "-m", "registry", "--join", seed, "--token", patched)
	require.Equal(t, exit.Config, back.Wait())
	back.AwaitOutput("the token ended at")
}
