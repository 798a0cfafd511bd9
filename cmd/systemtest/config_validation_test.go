package systemtest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestValidateRunsOnlyWhatModulesInvoke checks that holon config validate runs a module's fx.Invoke functions, but does not construct
// its runners. It may run on a machine without the node's data dir, secrets or cluster.
func TestValidateRunsOnlyWhatModulesInvoke(t *testing.T) {
	t.Parallel()
	validate := func(offer any) (int, string) {
		var out bytes.Buffer
		p := program.Program{Name: "shop", Modules: kernel.OpenAll(gatewayfx.Module(), modules.New(contract.Contract{Module: "a"}, offer))}
		code := cli.Run(t.Context(), []string{"config", "validate", "--config", "none", "--data-dir", t.TempDir()},
			program.CommandEnvironment{Program: p, Out: &out, Err: &out})
		return code, out.String()
	}
	code, out := validate(modules.Run(func(*cluster.Cluster) (modules.Runner, error) { return nil, errors.New("no key on this machine") }))
	require.Equal(t, exit.OK, code, out)

	code, out = validate(fx.Invoke(func(modules.Node) error { return errors.New("the limits contradict each other") }))
	require.Equal(t, exit.Failed, code)
	require.Contains(t, out, "module a: the limits contradict each other")
}

// TestGoingBackWithLaterSettings checks that a node accepts settings of a later release that has run on its data dir, but still
// refuses a misspelled key.
func TestGoingBackWithLaterSettings(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "holon.yaml")
	later := filepath.Join(dir, admin.NodesDir, "n1", settings.KnownSettingsFile)
	require.NoError(t, os.MkdirAll(filepath.Dir(later), 0o700))
	require.NoError(t, os.WriteFile(later, []byte(`{"format":1,"release":"0.9.0","settings":{"http.zone":"0.9.0","http.addr":"0.9.0"},"embedded_modules":["invite"]}`), 0o600))
	require.Contains(t, runCLI(t, exit.Config, dir, "token", "create", "-m", "invit"), `did you mean "invite"`)
	require.NoError(t, os.WriteFile(file, []byte("http:\n  zone: eu\n"), 0o600))
	for range 2 {
		node := start(t, dir, "--config", file)
		node.AwaitOutput("http.zone (file " + file + ":2:3) is a setting of release 0.9.0")
		node.Stop()
	}
	require.NoError(t, os.WriteFile(file, []byte("http:\n  zoen: eu\n"), 0o600))
	node := launch(t, dir, "--config", file)
	require.Equal(t, exit.Config, node.Wait())
	node.AwaitOutput(`unknown key "zoen" in http`)
}

// TestBackupSettingsAreChecked checks the errors and warnings for --backup-to, and that they do not show a password.
func TestBackupSettingsAreChecked(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	for _, command := range [][]string{{"config", "validate"}, {"run", "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"}} {
		output := runCLI(t, exit.Config, dir, append(command, "--backup-to", "s3://ada:hunter2@bucket/holon")...)
		require.Contains(t, output, "backup.to from flag --backup-to")
		require.Contains(t, output, "set backup.s3.access_key")
		require.NotContains(t, output, "hunter2")
	}
	validate := func(to string) string {
		return runCLI(t, exit.OK, filepath.Join(dir, "not", "yet"), "config", "validate", "--backup-to", to)
	}
	require.Contains(t, validate(t.TempDir()), "is on the same disk as the data dir")
	require.Contains(t, validate(filepath.Join(dir, "unmounted")), "does not exist: mount its disk")
	require.NotContains(t, validate("/dev"), "warning")
}
