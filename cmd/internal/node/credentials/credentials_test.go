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
	"holon/configs"
	"holon/modules"
	"holon/transport/trust"
)

// running returns the settings of a node of a program with three modules.
func running(dir string, placed ...string) *settings.Settings {
	s := &settings.Settings{Loaded: &configs.Loaded{}, Placed: placed,
		Program: program.Program{Modules: []modules.Module{{Name: "gateway"}, {Name: "order"}, {Name: "user"}}}}
	s.Config.Data.Dir, s.Config.Gossip.Addr = dir, "127.0.0.1:0"
	return s
}

func load(t *testing.T, s *settings.Settings, name string) Credentials {
	t.Helper()
	f, err := datadir.LockNamedNodeDir(s.Config.Data.Dir, name)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Release()) }()
	c, err := (&Loader{Settings: s, Flags: s.Placed, Log: slog.New(slog.DiscardHandler)}).Load(t.Context(), f)
	require.NoError(t, err)
	return c
}

// joined returns a data dir in which node b has joined with -m none and a token for order.
func joined(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	a, err := FoundAuthority(t.TempDir(), false)
	require.NoError(t, err)
	b, err := a.Issue(trust.Subject{Node: "b", Modules: []string{"order"}}, time.Now(), time.Hour)
	require.NoError(t, err)
	f, err := datadir.LockNamedNodeDir(dir, "b")
	require.NoError(t, err)
	require.NoError(t, keepBundle(f, b))
	require.NoError(t, f.Write(flagsFile, nil))
	require.NoError(t, keepBeliefs(dir, b))
	require.NoError(t, f.Release())
	return dir
}

func TestAllows(t *testing.T) {
	t.Parallel()
	next := func(c Credentials, module string) string {
		var told *exit.Error
		require.ErrorAs(t, c.Allows(module), &told)
		return told.Next
	}
	signer := load(t, running(t.TempDir()), "a")
	require.NoError(t, signer.Allows("user"))
	require.Equal(t, "start a node with -m gateway", next(signer, "gateway"))
	require.NoError(t, load(t, running(t.TempDir(), "gateway"), "a").Allows("gateway"))

	dir := joined(t)
	own := filepath.Join(dir, "nodes", "b", BundleFile)
	byToken := load(t, running(dir), "b")
	require.NoError(t, byToken.Allows("order"))
	require.Contains(t, next(byToken, "user"), "holon token create -m order,user")
	require.Contains(t, next(byToken, "user"), own+" on its machine, and start it with its old -m, --name b,")

	s := running(t.TempDir())
	s.Config.Bundle = own
	require.Contains(t, next(load(t, s, "b"), "user"), "holon cluster bundle b=order,user")
}

// TestFormerNameAfterAMove holds which flags let a node go on with the certificate of another name.
func TestFormerNameAfterAMove(t *testing.T) {
	t.Parallel()
	dir := joined(t)
	require.Equal(t, []string{"b"}, formerNames(running(dir), false))
	require.Empty(t, formerNames(running(dir, "order"), false), "another node of the machine")
	require.NoError(t, moves.Open(dir, moves.Node{Name: "b"}, "").Force(t.Context(), moves.Record{ID: "m", Module: "order", Kind: moves.NoFiles}))
	require.Equal(t, []string{"b"}, formerNames(running(dir), false))
	require.Equal(t, []string{"b"}, formerNames(running(dir, "order"), false), "its flags were brought up to date")

	require.NoError(t, os.Remove(filepath.Join(dir, "nodes", "b", flagsFile)))
	require.Empty(t, formerNames(running(dir), false), "an earlier release has asked for the modules that it ran")
}
