package scaffold

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverridesApplyAndSurvive(t *testing.T) {
	d := newDeployment(t)
	const closed = "    environment: {HOLON_USER_SIGN_UP_CLOSED: 'true'}\n"
	d.write("compose.override.yaml", "services:\n  shop:\n"+closed)
	d.regenerate()
	d.deploy("v1")
	require.Equal(t, "true", d.containers("shop")[0].Env["HOLON_USER_SIGN_UP_CLOSED"])

	d.requireRefusal("the edits in compose.override.yaml do not apply to this layout", "--split")
	d.write("compose.split.override.yaml", "services:\n  shop:\n"+closed)
	d.requireRefusal(`service "shop" has neither an image nor a build context`, "--split")
	d.write("compose.split.override.yaml", "services:\n  shop-user:\n    scale: 1\n"+closed)
	d.regenerate()
	d.requireUpdate(map[string]int{"shop-gateway v1": 2, "shop-note v1": 2, "shop-user v1": 1}, "--split")
	require.Equal(t, "true", d.containers("shop-user")[0].Env["HOLON_USER_SIGN_UP_CLOSED"])

	d.write("compose.override.yml", "services: {}")
	d.requireRefusal("compose.override.yml would be ignored")
}

// TestComposeAcceptsTheManualsOverrides applies each recipe of the manual to both layouts, with the manual's own COMPOSE_FILE.
func TestComposeAcceptsTheManualsOverrides(t *testing.T) {
	d := newDeployment(t)
	home := t.TempDir()
	shell := commandRunner{d.root, []string{"HOME=" + home, "DOCKER_HOST=unix://" + home + "/no-engine"}}
	d.write(".env", "COMPOSE_PROJECT_NAME=staging\n")
	exports := strings.Split(strings.TrimSpace(docsCodeBlock(t, "deploy.md", "export COMPOSE_FILE")), "\n")
	for i, layout := range []string{"compose", "compose.split"} {
		for want, recipe := range map[string]string{
			"443:8443":  docsCodeBlock(t, "deploy.md", "TLS_CERTIFICATE"),
			"8080:8082": docsCodeBlock(t, deployReference, ":8082"),
		} {
			d.write(layout+".override.yaml", recipe)
			var project struct {
				Name     string
				Services map[string]struct {
					Ports []struct {
						Published string
						Target    json.Number
					}
					Volumes []struct{ Target string }
				}
			}
			require.NoError(t, json.Unmarshal([]byte(shell.mustRun(t, "", "sh", "-ec", exports[i]+"\ndocker-compose config --format json")), &project))
			require.Equal(t, "staging", project.Name)
			proxy := project.Services["proxy"]
			require.Len(t, proxy.Ports, 1, "the port for plain HTTP is closed")
			require.Equal(t, want, proxy.Ports[0].Published+":"+proxy.Ports[0].Target.String())
			require.Equal(t, "/usr/local/etc/haproxy/haproxy.cfg", proxy.Volumes[0].Target)
		}
	}
}

func TestUpdateWithADatabaseServerElsewhere(t *testing.T) {
	d := newDeployment(t)
	d.write("compose.override.yaml", docsCodeBlock(t, "deploy.md", "!reset"))
	d.setRelease("v1")
	d.requireUpdate(map[string]int{"shop v1": 4})
	require.Empty(t, d.containers("postgres"))
	d.setRelease("v2", renamesField)
	d.requireRefusal("unsafe")
}
