package systemtest

import (
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
	"holon/transport/trust"
)

// TestBundles: an authority without a node makes the certificate of one, which then has its name from it.
func TestBundles(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	ca, to := filepath.Join(t.TempDir(), "ca"), t.TempDir()
	require.Contains(t, holon(t, "cluster", "init", "--data-dir", ca), "its authority is "+credentials.AuthorityPath(ca))
	made := holon(t, "cluster", "bundle", "n7=order,user", "gw=all", "--data-dir", ca, "--to", to)
	require.Contains(t, made, filepath.Join(to, "n7.pem")+"  for order, user until ")
	seen := holon(t, "cluster", "inspect", filepath.Join(to, "n7.pem"), credentials.AuthorityPath(ca))
	require.Contains(t, seen, "n7")
	require.Contains(t, seen, "order, user")
	require.Contains(t, seen, "(authority)")

	dir := t.TempDir()
	n := start(t, dir, "--name", "n7", "-m", "order,user", "--bundle", filepath.Join(to, "n7.pem"))
	require.NoFileExists(t, credentials.AuthorityPath(dir), "the key is elsewhere")
	n.Stop()
	for says, args := range map[string][]string{
		"the certificate is for node n7, and this one is n8": {"--name", "n8", "-m", "order"},
		"is for order, user, and not for the module gateway": {"--name", "n7", "-m", "gateway,user"},
	} {
		n := launch(t, t.TempDir(), append(args, "--bundle", filepath.Join(to, "n7.pem"))...)
		require.Equal(t, exit.Config, n.Wait())
		n.AwaitOutput(says)
	}
	broken := filepath.Join(to, "broken.pem")
	require.NoError(t, os.WriteFile(broken, []byte("nothing"), 0o600))
	n = launch(t, t.TempDir(), "--bundle", broken)
	require.Equal(t, exit.Config, n.Wait())
	n.AwaitOutput("there is no certificate in PEM form")
}

// TestOldCertificates: a node whose certificate is old, or has ended, runs by itself, and gets a new one from a node that can give it.
func TestOldCertificates(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	ca := filepath.Join(t.TempDir(), "ca")
	holon(t, "cluster", "init", "--data-dir", ca)
	alone := func(name, module, lasts string) (n *process, until func() time.Duration) {
		dir := t.TempDir()
		holon(t, "cluster", "bundle", name+"="+module, "--ttl", lasts, "--data-dir", ca, "--to", dir)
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
	require.Eventually(t, func() bool { return oldUntil() > trust.Lifetime/2 }, 40*time.Second, 20*time.Millisecond)
	ended = start(t, ended.Dir, "--name", "ended", "-m", "registry", "--join", holder.GossipAddr())
	require.Greater(t, endedUntil(), trust.Lifetime/2)
	for _, n := range []*process{ended, holder, old} {
		n.Stop()
	}
}

// TestTokenOfANodeThatDied is still good for that node: it had asked, and died before it had written down what it was given.
func TestTokenOfANodeThatDied(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	first := start(t, t.TempDir(), "-m", "user")
	var made operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(holon(t, "token", "create", "-m", "order", "-o", "json", "--data-dir", first.Dir)), &made))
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
	for range 2 { // it keeps its key, which changes nothing for a token that somebody else has used
		third := launch(t, dir, append(args, "--name", "c")...)
		require.Equal(t, exit.Config, third.Wait())
		third.AwaitOutput("the token was used by b")
	}
	second.Stop()
	first.Stop()
}
