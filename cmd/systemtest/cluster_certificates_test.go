package systemtest

import (
	"bufio"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/testkit/testenv"
)

// TestBundles checks that holon cluster bundle creates certificates without a running node, and that a node starts only with its own.
func TestBundles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ca, to := filepath.Join(t.TempDir(), "ca"), t.TempDir()
	require.Contains(t, runHolon(t, "cluster", "init", "--data-dir", ca), "its authority is "+credentials.AuthorityPath(ca))
	made := runHolon(t, "cluster", "bundle", "n7=order,user", "gw=all", "--data-dir", ca, "--to", to)
	require.Contains(t, made, filepath.Join(to, "n7.pem")+"  for order, user until ")
	seen := runHolon(t, "cluster", "inspect", filepath.Join(to, "n7.pem"), credentials.AuthorityPath(ca))
	require.Contains(t, seen, "n7")
	require.Contains(t, seen, "order, user")
	require.Contains(t, seen, "(authority)")

	dir := t.TempDir()
	n := start(t, dir, "--name", "n7", "-m", "order,user", "--bundle", filepath.Join(to, "n7.pem"))
	require.NoFileExists(t, credentials.AuthorityPath(dir), "the key is elsewhere")
	n.Stop()
	for wantText, args := range map[string][]string{
		"the certificate is for node n7, and this one is n8": {"--name", "n8", "-m", "order"},
		"is for order, user, and not for the module gateway": {"--name", "n7", "-m", "gateway,user"},
	} {
		n := launch(t, t.TempDir(), append(args, "--bundle", filepath.Join(to, "n7.pem"))...)
		require.Equal(t, exit.Config, n.Wait())
		n.AwaitOutput(wantText)
	}
	broken := filepath.Join(to, "broken.pem")
	require.NoError(t, os.WriteFile(broken, []byte("nothing"), 0o600))
	n = launch(t, t.TempDir(), "--bundle", broken)
	require.Equal(t, exit.Config, n.Wait())
	n.AwaitOutput("there is no certificate in PEM form")
}

// TestOldCertificates checks that a node starts with a nearly expired or expired certificate, and renews it at a node that has the
// authority's key.
func TestOldCertificates(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ca := filepath.Join(t.TempDir(), "ca")
	runHolon(t, "cluster", "init", "--data-dir", ca)
	alone := func(name, module, lasts string) (n *process, until func() time.Duration) {
		dir := t.TempDir()
		runHolon(t, "cluster", "bundle", name+"="+module, "--ttl", lasts, "--data-dir", ca, "--to", dir)
		path := filepath.Join(dir, admin.NodesDir, name, credentials.BundleFile)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.Rename(filepath.Join(dir, name+".pem"), path))
		return start(t, dir, "--name", name, "-m", module), func() time.Duration {
			source, err := trust.File(path, slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			b, err := source.Bundle()
			require.NoError(t, err)
			return time.Until(b.Until)
		}
	}
	old, oldUntil := alone("old", "order", "1h")
	ended, endedUntil := alone("ended", "registry", "1ms")
	require.Negative(t, endedUntil())
	ended.AwaitOutput("certificate has expired, and there is no new one yet")
	ended.Stop()

	holder := start(t, ca, "--name", "a", "-m", "user", "--join", old.GossipAddr())
	require.Eventually(t, func() bool { return oldUntil() > trust.Lifetime/2 }, time.Minute, 20*time.Millisecond)
	ended = start(t, ended.Dir, "--name", "ended", "-m", "registry", "--join", holder.GossipAddr())
	require.Greater(t, endedUntil(), trust.Lifetime/2)
	for _, n := range []*process{ended, holder, old} {
		n.Stop()
	}
}

// TestTokenOfANodeThatDied checks that a node can use its join token again if it died before it had stored its certificate.
func TestTokenOfANodeThatDied(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	first := start(t, t.TempDir(), "-m", "user")
	var made operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(runHolon(t, "token", "create", "-m", "order", "-o", "json", "--data-dir", first.Dir)), &made))
	token, err := trust.ParseToken(made.Token)
	require.NoError(t, err)
	key, err := trust.NewKey()
	require.NoError(t, err)
	_, err = token.Join(t.Context(), new(net.Dialer).DialContext, first.GossipAddr(), "", trust.Subject{Node: "b", Modules: []string{"order"}}, key)
	require.NoError(t, err)

	dir := t.TempDir()
	folder := filepath.Join(dir, admin.NodesDir, "b")
	require.NoError(t, os.MkdirAll(folder, 0o700))
	text, err := trust.EncodeKey(key)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(folder, credentials.JoinKeyFile), text, 0o600))
	args := []string{"-m", "order", "--join", first.GossipAddr(), "--token", made.Token}
	second := start(t, dir, append(args, "--name", "b")...)
	require.FileExists(t, filepath.Join(folder, credentials.BundleFile))
	require.NoFileExists(t, filepath.Join(folder, credentials.JoinKeyFile))

	dir = t.TempDir()
	for range 2 { // the second attempt has a stored key, but the token belongs to another node
		third := launch(t, dir, append(args, "--name", "c")...)
		require.Equal(t, exit.Config, third.Wait())
		third.AwaitOutput("the token was used by b")
	}
	second.Stop()
	first.Stop()
}

// TestRemovedGatewayLosesHandlers checks that a handler module closes the busy connection of a removed gateway. The remaining gateway
// has connections with its previous certificate too, and none of its requests fails.
func TestRemovedGatewayLosesHandlers(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	nodes := startGroups(t, marketBinary(t), []string{"gateway,order,registry,user", "market"})
	ada, to := &apiClient{t: t, url: nodes[0].URL}, t.TempDir()
	ada.register("ada@example.com")
	cluster := func(args ...string) {
		code, out := runMarketCommand(t, append([]string{"cluster", "--data-dir", nodes[0].Dir}, args...)...)
		require.Zero(t, code, out)
	}
	cluster("bundle", "--group", "edge=gateway", "--to", to)
	source, err := trust.File(filepath.Join(to, "edge.group.pem"), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	auth, err := trust.NewPeerAuth(source, false)
	require.NoError(t, err)
	var market admin.NodeStatus
	require.NoError(t, admin.Client{AdminAddr: nodes[1].Admin}.Get(t.Context(), "/status", &market))
	c, err := adapter.Dial(auth.Dial(new(net.Dialer).DialContext), time.Minute)(t.Context(), "tcp", market.Addresses["node"])
	require.NoError(t, err)
	defer func() { _ = c.Close() }() // the node has closed it
	answered := func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node/market/items/pen", nil)
		require.NoError(t, err)
		adapter.SetTarget(r.Header, "market", market.Node+"~"+market.Boot, "192.0.2.1:1", "example.com")
		_ = r.Write(c) // a failed write shows as a missing response
		resp, err := http.ReadResponse(bufio.NewReader(c), r)
		if err != nil {
			return false
		}
		require.Less(t, resp.StatusCode, 500)
		return resp.Body.Close() == nil
	}
	require.True(t, answered())

	cluster("remove", "--group", "edge", "--ttl", "40s")
	// continue until the node has checked its connections once more
	for over, after := time.Now().Add(90*time.Second), 0; after < 120; <-time.After(50 * time.Millisecond) {
		a, err := ada.send("PUT", "/market/items/pen", `{"stock":1}`)
		require.NoError(t, err)
		require.Less(t, a.code, 300, "%s", a.body)
		if !answered() {
			after++
		}
		require.True(t, time.Now().Before(over), "the removed gateway is still answered")
	}
}
