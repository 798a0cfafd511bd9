package credentials

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/peers/trust"
)

// nodeSettings returns the settings of a node of a program with three modules.
func nodeSettings(dir string, placed ...string) *settings.Settings {
	s := &settings.Settings{Loaded: &loader.Loaded{}, Placed: placed,
		Program: program.Program{Modules: []kernel.Module{{Name: "gateway"}, {Name: "order"}, {Name: "user"}}}}
	s.Config.Data.Dir, s.Config.Gossip.Addr = dir, "127.0.0.1:0"
	return s
}

func loadCredentials(t *testing.T, s *settings.Settings, name string) Credentials {
	t.Helper()
	f, err := datadir.LockNamedNodeDir(s.Config.Data.Dir, name)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Release()) }()
	c, err := (&Loader{Settings: s, FlagModules: s.Placed, Log: slog.New(slog.DiscardHandler)}).Load(t.Context(), f)
	require.NoError(t, err)
	return c
}

// joinedDataDir returns a data dir in which node b has joined with -m none and a token for order.
func joinedDataDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	a, err := CreateAuthority(t.TempDir(), false)
	require.NoError(t, err)
	b, err := a.Issue(trust.Subject{Node: "b", Modules: []string{"order"}}, time.Now(), time.Hour)
	require.NoError(t, err)
	f, err := datadir.LockNamedNodeDir(dir, "b")
	require.NoError(t, err)
	require.NoError(t, saveBundle(f, b))
	require.NoError(t, f.WriteFile(flagModulesFile, nil))
	require.NoError(t, saveCACertificates(dir, b))
	require.NoError(t, f.Release())
	return dir
}

func TestCheckModule(t *testing.T) {
	t.Parallel()
	hint := func(c Credentials, module string) string {
		var told *exit.Error
		require.ErrorAs(t, c.CheckModuleAllowed(module), &told)
		return told.Next
	}
	signer := loadCredentials(t, nodeSettings(t.TempDir()), "a")
	require.NoError(t, signer.CheckModuleAllowed("user"))
	require.Equal(t, "start a node with -m gateway", hint(signer, "gateway"))
	require.NoError(t, loadCredentials(t, nodeSettings(t.TempDir(), "gateway"), "a").CheckModuleAllowed("gateway"))

	dir := joinedDataDir(t)
	own := filepath.Join(dir, "nodes", "b", BundleFile)
	byToken := loadCredentials(t, nodeSettings(dir), "b")
	require.NoError(t, byToken.CheckModuleAllowed("order"))
	require.Contains(t, hint(byToken, "user"), "holon token create -m order,user")
	require.Contains(t, hint(byToken, "user"), own+" on its machine, and start it with its old -m, --name b,")

	s := nodeSettings(t.TempDir())
	s.Config.Bundle = own
	require.Contains(t, hint(loadCredentials(t, s, "b"), "user"), "holon cluster bundle b=order,user")
}

// TestPreviousNodeNamesAfterAMove checks which -m flags let a node take over the certificate of another name.
func TestPreviousNodeNamesAfterAMove(t *testing.T) {
	t.Parallel()
	dir := joinedDataDir(t)
	require.Equal(t, []string{"b"}, previousNodeNames(nodeSettings(dir), false))
	require.Empty(t, previousNodeNames(nodeSettings(dir, "order"), false), "another node of the machine")
	require.NoError(t, moves.Open(dir, moves.Node{Name: "b"}, "").ForceTakeOver(t.Context(), moves.Record{ID: "m", Module: "order", Kind: moves.KindNoFiles}))
	require.Equal(t, []string{"b"}, previousNodeNames(nodeSettings(dir), false))
	require.Equal(t, []string{"b"}, previousNodeNames(nodeSettings(dir, "order"), false), "its flags were brought up to date")

	require.NoError(t, os.Remove(filepath.Join(dir, "nodes", "b", flagModulesFile)))
	require.Empty(t, previousNodeNames(nodeSettings(dir), false), "an earlier release has asked for the modules that it ran")
}
