//go:build linux

package systemtest

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestJoinTokenLifecycle checks that a join token survives a key rotation, and ends with its last use, a revocation or the removal of
// a node.
func TestJoinTokenLifecycle(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ca := t.TempDir()
	first := start(t, ca, "--name", "first", "-m", "registry")
	create := func(uses string) (made operate.CreatedToken) {
		printed := runCLIInDir(t, ca, exit.OK, "token", "create", "-m", "registry", "--uses", uses, "--ttl", "365d", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(printed), &made))
		return made
	}
	join := func(name, token string) *process { // the file ends with a newline, as echo writes it
		file := filepath.Join(t.TempDir(), "token")
		require.NoError(t, os.WriteFile(file, []byte(token+"\n"), 0o600))
		return launchWith(t, t.TempDir(), func(c *exec.Cmd) { c.Env = append(c.Env, "HOLON_TOKEN_FILE="+file) },
			"--name", name, "-m", "registry", "--join", first.GossipAddr())
	}
	refused := func(token, why string) {
		t.Helper()
		p := join("late", token)
		require.Equal(t, exit.Config, p.Wait())
		p.AwaitOutput(why)
	}
	two, revoked, last := create("2"), create("9"), create("9")

	require.NotContains(t, runCLIInDir(t, ca, exit.OK, "cluster", "rotate"), "tokens")
	join("b", two.Token).AwaitStarted()
	warning := "token " + two.ID + " has 1 of 2 uses left"
	first.AwaitOutput(warning)
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "describe"), "!! "+warning)
	require.Contains(t, string((&apiClient{t: t, url: "http://" + first.Admin}).expect(200, "GET", "/metrics", "").body), "\nholon_join_tokens_ending 1\n")
	join("c", two.Token).AwaitStarted()
	refused(two.Token, "the token was used by b, c, and is used up")

	cut := revoked.Token[:30]
	require.NotContains(t, runCLIInDir(t, ca, exit.Failed, "token", "revoke", last.ID, cut), cut[5:])
	require.Equal(t, "token "+revoked.ID+" is revoked\n", runCLIInDir(t, ca, exit.OK, "token", "revoke", revoked.Token))
	refused(revoked.Token, "it was revoked")
	require.Regexp(t, "These tokens have ended.*\n  "+last.ID+" for registry, which had 9 of 9 uses left until .*\nReplace",
		runCLIInDir(t, ca, exit.OK, "cluster", "remove", "c"))
	refused(last.Token, "holon cluster remove ends all tokens")
	require.Contains(t, runCLIInDir(t, ca, exit.OK, "token", "revoke", two.ID), "2 nodes have joined with it")

	table, asJSON := runCLIInDir(t, ca, exit.OK, "token", "ls"), runCLIInDir(t, ca, exit.OK, "token", "ls", "-o", "json")
	require.Regexp(t, fmt.Sprintf(`%s +revoked +registry +no +2 of 2 .*\n%s +revoked .*\n%s +ended by removal .*\n$`, two.ID, revoked.ID, last.ID), table)
	var list operate.TokenList
	require.NoError(t, json.Unmarshal([]byte(asJSON), &list))
	require.Len(t, list.Items, 3)
	audit, err := os.ReadFile(filepath.Join(ca, "cluster", "audit.jsonl"))
	require.NoError(t, err)
	require.Contains(t, string(audit), `"msg":"token revoked","audit":"token","id":"`+revoked.ID+`","user":"`)
	for _, made := range []operate.CreatedToken{two, revoked, last} {
		require.NotContains(t, table+asJSON+string(audit), strings.Split(made.Token, ".")[1])
	}
}

// TestTokenAndANameWithManyAddresses checks that a node joins with a token when only the last address of its seed name has the
// authority's key. The other addresses are a node of another cluster, a frozen node, and a node without the key.
func TestTokenAndANameWithManyAddresses(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		m.addAddresses(6)
		m.setHosts("10.9.0.1 peers.test\n10.9.0.2 peers.test\n10.9.0.3 peers.test\n10.9.0.4 peers.test\n")
		foreign, frozen, first, newest := m.t.TempDir(), m.t.TempDir(), m.t.TempDir(), m.t.TempDir()
		m.run("foreign", foreign, "-m", "registry", "--listen", "10.9.0.1")
		m.run("frozen", frozen, "-m", "registry", "--listen", "10.9.0.2")
		m.run("a", first, "-m", "registry", "--listen", "10.9.0.4")
		m.awaitMembers(foreign, "foreign", "foreign")
		m.awaitMembers(frozen, "frozen", "frozen")
		m.awaitMembers(first, "a", "a")
		m.run("b", m.t.TempDir(), "-m", "registry", "--listen", "10.9.0.3", "--gossip-addr", "10.9.0.3:7946", "--join", "10.9.0.4",
			"--token", m.createToken(first, "registry").Token)
		m.awaitMembers(first, "a", "a", "b")
		if err := m.running["frozen"].Freeze(); err != nil {
			m.fail("freeze: %v", err)
		}
		token := m.createToken(first, "registry").Token
		m.run("c", newest, "-m", "registry", "--listen", "10.9.0.5", "--join", "peers.test", "--token", token)
		m.awaitMembers(first, "a", "a", "b", "c")

		// Only the error of the node that issued the token is shown, and the frozen node does not delay it for a minute.
		out, code := m.runCommand(m.t.TempDir(), "run", "--name", "d", "-m", "registry", "--listen", "10.9.0.6", "--join", "peers.test", "--token", token)
		m.requireContains(out, "10.9.0.4:7946: the token was used by c")
		if code != exit.Config || strings.Contains(out, "another cluster") {
			m.fail("exit code %d: %s", code, out)
		}
	})
}

// TestSameVolumeUnderANewHostName checks that a recreated container keeps its node name and needs no new token. A copy with a new
// token becomes another node.
func TestSameVolumeUnderANewHostName(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		if err := syscall.Unshare(syscall.CLONE_NEWUTS); err != nil {
			m.fail("host name of its own: %v", err)
		}
		m.addAddresses(2)
		first, volume := m.t.TempDir(), m.t.TempDir()
		m.run("a", first, "-m", "registry", "--listen", "10.9.0.1")
		m.awaitMembers(first, "a", "a")
		token := m.createToken(first, "registry").Token
		for _, c := range []struct{ host, token, name string }{
			{"one", token, "one-registry"}, {"two", token, "one-registry"}, {"three", "", "one-registry"},
			{"copy", m.createToken(first, "registry").Token, "copy-registry"},
		} {
			if err := syscall.Sethostname([]byte(c.host)); err != nil {
				m.fail("host name: %v", err)
			}
			m.run("b", volume, "--name", "", "-m", "registry", "--listen", "10.9.0.2", "--join", "10.9.0.1", "--token", c.token)
			m.awaitMembers(volume, c.name, "a", c.name)
			m.stop("b", syscall.SIGTERM)
		}
	})
}

// TestFirstNodeLosesItsDisk checks that the commands in docs/reference/restores.md restore the authority, even after the node has
// started once on the empty disk.
func TestFirstNodeLosesItsDisk(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	onMachine(t, func(m *machine) {
		m.addAddresses(3)
		first, second, safe := m.t.TempDir(), m.t.TempDir(), m.t.TempDir()
		sh := func(marker string) {
			c := exec.Command("sh", "-ec", strings.ReplaceAll(documentedScript(m, marker), "/backups", safe))
			if c.Dir = first; c.Run() != nil {
				m.fail("the commands for %s fail", marker)
			}
		}
		m.run("a", first, "-m", "gateway", "--listen", "10.9.0.1")
		m.awaitMembers(first, "a", "a")
		m.run("b", second, "-m", "user", "--listen", "10.9.0.2", "--gossip-addr", "10.9.0.2:7946", "--join", "10.9.0.1",
			"--token", m.createToken(first, "user").Token)
		m.signUp("127.0.0.1:8080")
		token := m.createToken(first, "registry").Token
		sh("keep-authority")

		m.stop("a", syscall.SIGKILL)
		first = m.t.TempDir()
		m.run("a", first, "-m", "gateway", "--listen", "10.9.0.1")
		m.awaitMembers(first, "a", "a")
		m.stop("a", syscall.SIGTERM)

		sh("restore-authority")
		m.run("a", first, "-m", "gateway", "--listen", "10.9.0.1", "--gossip-addr", "10.9.0.1:7946", "--join", "10.9.0.2")
		m.awaitMembers(first, "a", "a", "b")
		m.expect("127.0.0.1:8080", 201, "POST", "/sessions", "", `{"email":"ada@example.com","password":"correct horse"}`)
		m.run("c", m.t.TempDir(), "-m", "registry", "--listen", "10.9.0.3", "--join", "10.9.0.1", "--token", token)
		m.awaitMembers(second, "b", "a", "b", "c")
	})
}

// documentedScript returns the commands below a marker in docs/reference/restores.md.
func documentedScript(m *machine, marker string) string {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "restores.md"))
	_, rest, found := strings.Cut(string(page), "<!-- "+marker+" -->\n```sh\n")
	if !found {
		m.fail("no commands for %s: %v", marker, err)
	}
	commands, _, _ := strings.Cut(rest, "```")
	return commands
}

// TestSignalWhileWaitingForACertificate checks that a node which waits for its certificate stops at once on a signal, without an
// error.
func TestSignalWhileWaitingForACertificate(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	ca := t.TempDir()
	runCLIInDir(t, ca, exit.OK, "cluster", "init")
	var made operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(runCLIInDir(t, ca, exit.OK, "token", "create", "-m", "registry", "-o", "json")), &made))
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	p := launch(t, t.TempDir(), "-m", "registry", "--join", silent.Addr().String(), "--token", made.Token)
	p.AwaitOutput("no certificate yet")
	p.Stop()
}

// TestAuthorityOfAnotherCluster checks that a node warns when its authority and its data dir belong to different clusters.
func TestAuthorityOfAnotherCluster(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const warning = "the authority and the data dir belong to different clusters"
	lost, dir := t.TempDir(), t.TempDir()
	runCLIInDir(t, lost, exit.OK, "cluster", "init")
	p := start(t, dir, "-m", "registry")
	p.Stop()
	p.RequireOutputLacks(warning)
	require.NoError(t, os.Rename(credentials.AuthorityPath(lost), credentials.AuthorityPath(dir)))
	start(t, dir, "-m", "registry").AwaitOutput(warning)
}
