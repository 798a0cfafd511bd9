package systemtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// minimalSourceTree returns a folder with the files of this repository that holon new deploy reads.
func minimalSourceTree(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "cmd", "holon"), 0o755))
	for _, name := range []string{"go.mod", "cmd/holon/modules.go"} {
		text, err := os.ReadFile(filepath.Join("..", "..", name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(root, name), text, 0o600))
	}
	return root
}

// readTree returns the contents of the files below a folder, by path.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	texts := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		texts[name] = string(text)
		return err
	}))
	return texts
}

type mailSettings struct {
	Password string `yaml:"password" secret:"true" help:"password of the mail server"`
}

func (s *mailSettings) Validate() error {
	if s.Password == "" {
		return errors.New("the password is missing")
	}
	return nil
}

// programWithSecret returns a program without a registry, and with a module that requires a secret setting.
func programWithSecret() program.Program {
	return program.Program{Name: "My_Shop", Version: "1.0.0", Modules: kernel.OpenAll(
		gatewayfx.Module(), userfx.Module(), modules.New(contract.Contract{Module: "mail_out"}, modules.Settings(func() *mailSettings { return new(mailSettings) })),
	)}
}

// container is a container of a compose file or a Deployment. mounted has the paths of its secrets.
type container struct {
	args, mounted []string
	env           map[string]string
}

// parseContainers returns the program's containers in a generated file.
func parseContainers(t *testing.T, text string) (all []container) {
	t.Helper()
	var file struct {
		Services map[string]struct {
			Command, Secrets []string
			Environment      map[string]string
		}
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Args   []string
						Env    []struct{ Name, Value string }
						Mounts []struct {
							Path string `yaml:"mountPath"`
						} `yaml:"volumeMounts"`
					}
				}
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(text), &file))
	for _, s := range file.Services {
		if c := (container{args: s.Command, env: s.Environment}); len(c.args) > 0 && c.args[0] == "run" {
			for _, secret := range s.Secrets {
				c.mounted = append(c.mounted, "/run/secrets/"+secret)
			}
			all = append(all, c)
		}
	}
	for _, s := range file.Spec.Template.Spec.Containers {
		c := container{args: s.Args, env: make(map[string]string)}
		for _, e := range s.Env {
			c.env[e.Name] = e.Value
		}
		for _, m := range s.Mounts {
			c.mounted = append(c.mounted, m.Path+"/value")
		}
		all = append(all, c)
	}
	return all
}

// TestDeployedSettingsAreValid checks that every container which holon new deploy generates passes holon config validate, with secrets
// created as the README says.
func TestDeployedSettingsAreValid(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, containers := range map[string]int{"holon": 8, "shop": 6, "shop-alone": 4, "holon-of-secrets": 8} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := minimalSourceTree(t)
			out, code := execInDir(t, root, nil, name, "new", "deploy")
			require.Zero(t, code, out)
			require.Contains(t, out, "sh deploy/update.sh")
			out, code = execInDir(t, root, nil, name, "new", "deploy")
			require.Equal(t, 1, code)
			require.Contains(t, out, "--force")

			files := readTree(t, filepath.Join(root, "deploy"))
			script := regexp.MustCompile(`(?s)    mkdir .*?\n\n`).FindString(files["README.md"])
			script = strings.NewReplacer("go run ./cmd/holon", name, "    cat >", "echo pasted >").Replace(script)
			out, code = execInDir(t, root, nil, "sh", "-ec", "umask 077\n"+script)
			require.Zero(t, code, out)

			var all []container
			for file, text := range files {
				if strings.HasSuffix(file, ".yaml") {
					all = append(all, parseContainers(t, text)...)
				}
			}
			require.Len(t, all, containers)
			for _, c := range all {
				env := []string{"HOLON_CONFIG=none"}
				for variable, value := range c.env {
					if strings.HasSuffix(variable, "_FILE") {
						require.Contains(t, c.mounted, value)
						value = filepath.Join(root, "deploy/secrets", filepath.Base(strings.TrimSuffix(value, "/value")))
						info, err := os.Stat(value)
						require.NoError(t, err)
						require.NotZero(t, info.Mode()&0o004, "the container's user cannot read %s", value)
					} else if variable == "HOLON_DATA_DIR" {
						value = root
					}
					env = append(env, variable+"="+value)
				}
				out, code := execInDir(t, root, env, append([]string{name, "config", "validate"}, c.args[1:]...)...)
				require.Zero(t, code, "%v: %s", c, out)
				require.Regexp(t, `^[^\n]* valid\n$`, out, "%v", c)
			}
		})
	}
}

// TestDeployNamesChangedSettings checks what new deploy says about a configuration file, and what the Dockerfile's step makes of it.
func TestDeployNamesChangedSettings(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	root := minimalSourceTree(t)
	const name = "holon-with-brokers"
	const file = `database_modules: user
ca_file: go.mod
backup: {to: cmd}
gateway:
  acme: {email: ada@example.com}
  routes: [{name: cmd, path: /usr, upstreams: [{url: "http://localhost:3000"}]}]
user: {sign_up_closed: true}
smtp: {password: open-sesame, username: "***"}
outlets: {crm: {topics: order.created, webhook: {url: "https://example.com/open-sesame", tls: {ca_file: missing.pem}}}}
`
	writeConfig(t, root, file)
	out, code := execInDir(t, root, []string{"HOLON_USER_GUESSES=3"}, name, "new", "deploy")
	require.Zero(t, code, out)
	for _, want := range []string{
		"database_modules is left out", "backup.to is left out", "gateway.acme.email is left out", "cat go.mod > deploy/secrets/ca-file",
		"upstreams[0].url stays http://localhost:3000", "smtp.password is a secret", "paste the value of outlets.crm.webhook.url",
		"points to missing.pem, which the image lacks", "user.guesses comes from the variable HOLON_USER_GUESSES",
	} {
		require.Contains(t, out, want)
	}
	files := readTree(t, filepath.Join(root, "deploy"))
	require.NotContains(t, fmt.Sprint(out, files), "open-sesame")
	require.Contains(t, files["kubernetes/split/deployment-user.yaml"], "HOLON_SMTP_PASSWORD_FILE")
	require.Contains(t, files["kubernetes/split/deployment-order.yaml"], "HOLON_OUTLETS_CRM_WEBHOOK_URL_FILE")

	steps := dockerfileSteps(t, filepath.Join(root, "deploy"), "RUN")
	export := steps[slices.IndexFunc(steps, func(step string) bool { return strings.Contains(step, "config export") })]
	export = strings.NewReplacer("go run -trimpath ./cmd/holon", name, "/out/etc/holon/holon.yaml", "copy").Replace(export)
	out, _ = execInDir(t, root, nil, "sh", "-ec", export+"; cat copy")
	require.JSONEq(t, `{"backup": {}, "gateway": {"acme": {}, "routes": [{"name": "cmd", "path": "/usr", "upstreams": [{"url": "http://localhost:3000"}]}]},
		"user": {"sign_up_closed": "true"}, "smtp": {"username": "***"},
		"outlets": {"crm": {"topics": "order.created", "webhook": {"tls": {"ca_file": "missing.pem"}}}}}`, out)
	for want, edit := range map[string][2]string{
		"without the setting outlets.crm.webhook.secret": {"webhook: {", "webhook: {secret: open-sesame, "},
		"without the setting smtp.addr":                  {"smtp: {", `smtp: {addr: "127.0.0.1:25", `},
		"must not enter an image":                        {"//localhost", "//ada:open-sesame@localhost"},
		`unknown key "sign_up_close"`:                    {"sign_up_closed", "sign_up_close"},
	} {
		writeConfig(t, root, strings.Replace(file, edit[0], edit[1], 1))
		out, code = execInDir(t, root, nil, "sh", "-ec", export)
		require.NotZero(t, code, want)
		require.Contains(t, out, want)
		require.NotContains(t, out, "open-sesame")
	}
	writeConfig(t, root, strings.Replace(file, "***", "https://example.com/?sort_key=open-sesame", 1))
	for _, command := range []string{export, name + " new deploy --force"} {
		out, code = execInDir(t, root, nil, "sh", "-ec", command)
		require.Zero(t, code, out)
		require.Regexp(t, `smtp\.username .*enters the image`, out)
		require.NotContains(t, out, "open-sesame")
	}
	require.Contains(t, readTree(t, root)["copy"], "sort_key=open-sesame")
	require.NoError(t, os.Remove(filepath.Join(root, "holon.yaml")))
	_, code = execInDir(t, root, nil, "sh", "-ec", export)
	require.NotZero(t, code, "a clone lacks the file if git ignores it")
	out, _ = execInDir(t, root, nil, name, "new", "deploy", "--force", "--config", writeConfig(t, t.TempDir(), file))
	require.Contains(t, out, "which the image's build cannot read")
}

// requireDockerfileBuilds runs the build commands of a program's Dockerfile, with neither a proxy nor a module cache.
func requireDockerfileBuilds(t *testing.T, root string, withNetwork func(command string)) {
	t.Helper()
	env := []string{"GOFLAGS=", "GOPROXY=off", "GOMODCACHE=" + t.TempDir(), "VERSION=4.5.6"}
	_, output, code := buildImage(t, root, env...)
	require.NotZero(t, code)
	_, advice, _ := strings.Cut(output, "type: ")
	require.Equal(t, "go mod vendor -o deploy/vendor\n", advice)
	withNetwork(advice)
	image, output, code := buildImage(t, root, env...)
	require.Zero(t, code, output)
	output, _ = execInDir(t, root, nil, filepath.Join(image, "shop"), "version")
	require.Contains(t, output, "shop 4.5.6 ")
	files := readTree(t, filepath.Join(root, "deploy"))
	for _, module := range []string{"stock", "gift-card", "time-window"} {
		require.Contains(t, files["kubernetes/split/deployment-"+module+".yaml"], "HOLON_DATABASE_FILE")
	}
}

// TestKubernetesExample checks that a node starts with the arguments in configs/examples/kubernetes.yaml, apart from its addresses and
// data dir.
func TestKubernetesExample(t *testing.T) {
	testenv.Slow(t)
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
