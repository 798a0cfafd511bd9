package systemtest

import (
	"os"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node"
	"holon/modules/modulestest/testenv"
)

// TestKubernetesExample starts a node with the arguments of the example, but for its addresses and folder.
func TestKubernetesExample(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	raw, err := os.ReadFile("../../configs/examples/kubernetes.yaml")
	require.NoError(t, err)
	var d struct {
		Spec struct {
			Strategy struct{ Type string }
			Template struct {
				Spec struct {
					TerminationGracePeriodSeconds int `yaml:"terminationGracePeriodSeconds"`
					Containers                    []struct{ Args []string }
				}
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(raw, &d))
	require.Equal(t, "Recreate", d.Spec.Strategy.Type)
	require.Greater(t, d.Spec.Template.Spec.TerminationGracePeriodSeconds, int(node.StopTimeout.Seconds()))
	args := d.Spec.Template.Spec.Containers[0].Args
	require.Equal(t, "run", args[0])
	dir := t.TempDir()
	for i, arg := range args {
		switch arg {
		case "--data-dir":
			args[i+1] = dir
		case "--http-addr", "--health-addr":
			require.Regexp(t, `^:\d+$`, args[i+1])
			args[i+1] = "127.0.0.1:0"
		}
	}
	node := start(t, dir, append(args[1:], "--admin-addr", "127.0.0.1:0")...)
	node.Stop()
}
