package systemtest

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
)

// A check runs on machines that lack what a node has: its folder, its secrets, its cluster.
func TestValidateRunsOnlyWhatModulesInvoke(t *testing.T) {
	t.Parallel()
	validate := func(offer fx.Option) (int, string) {
		var out bytes.Buffer
		p := program.Program{Name: "shop", Modules: []modules.Module{gatewayfx.Module(), {Name: "a", Offer: offer}}}
		code := cli.Run(t.Context(), []string{"config", "validate", "--config", "none", "--data-dir", t.TempDir()},
			program.Environment{Program: p, Out: &out, Err: &out})
		return code, out.String()
	}
	code, out := validate(modules.Run(func(*cluster.Cluster) (modules.Runner, error) { return nil, errors.New("no key on this machine") }))
	require.Equal(t, exit.OK, code, out)

	code, out = validate(fx.Invoke(func(modules.Node) error { return errors.New("the limits contradict each other") }))
	require.Equal(t, exit.Failed, code)
	require.Contains(t, out, "module a: the limits contradict each other")
}
