//go:build linux

package systemtest

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/dockertest"
)

// podBackend lets the stand-in for Docker build real images, and run them as the pods of a platform. The services proxy and postgres are
// the platform's own HAProxy and PostgreSQL. The content of an image is a folder with its files.
type podBackend struct {
	pl *platform
	// healthy has the pods that have been ready. Like Docker's health status, it does not notice at once when that ends.
	healthy map[*pod]bool
}

// newPodBackend returns a backend for both layouts in the folder deploy of a program.
func newPodBackend(pl *platform, deployDir string) podBackend {
	pl.templates = append(composeTemplates(pl.t, filepath.Join(deployDir, "compose.yaml")), composeTemplates(pl.t, filepath.Join(deployDir, "compose.split.yaml"))...)
	return podBackend{pl: pl, healthy: map[*pod]bool{}}
}

func imageDir(c *dockertest.Container) string { return c.Image.Content.(string) }

// templateOf returns the template of a container's service, with the variables that Compose has given the container.
func (b podBackend) templateOf(c *dockertest.Container) *podTemplate {
	from := b.pl.templates[slices.IndexFunc(b.pl.templates, func(p podTemplate) bool { return p.name == c.Service })]
	from.env = imageVariables(b.pl.t, c.Dir)
	for variable, value := range c.Env {
		from.env = append(from.env, variable+"="+value)
	}
	return &from
}

func (b podBackend) Build(dir, version string) (any, error) {
	image, out, code := buildImage(b.pl.t, dir, "VERSION="+version)
	if code != 0 {
		return nil, errors.New(out)
	}
	return image, nil
}

func (b podBackend) Start(c *dockertest.Container) {
	if c.Image == nil {
		return
	}
	b.pl.image = filepath.Join(imageDir(c), "shop")
	b.pl.imageEtc = filepath.Join(imageDir(c), "etc")
	b.pl.add(b.templateOf(c))
	c.Process = b.pl.pods[len(b.pl.pods)-1]
}

func (b podBackend) Stop(containers []*dockertest.Container) {
	for _, c := range containers {
		b.pl.stop(c.Process.(*pod))
	}
	b.pl.awaitNoPod("pods do not stop", func(p *pod) bool { return p.stopping.Load() })
}

func (b podBackend) State(c *dockertest.Container) dockertest.State {
	p, isPod := c.Process.(*pod)
	if !isPod {
		return dockertest.State{IsHealthy: true}
	}
	b.healthy[p] = b.healthy[p] || p.ready.Load()
	return dockertest.State{IsHealthy: b.healthy[p], IsRestarting: b.pl.findPods(func(other *pod) bool { return other == p }) == nil}
}

func (b podBackend) Exec(c *dockertest.Container, args []string) (string, error) {
	switch c.Service {
	case "postgres":
		return b.query(args[len(args)-1])
	case "proxy": // Compose passes on the proxy that the client of Docker has in its settings
		return b.command([]string{"http_proxy=http://127.0.0.1:1"}, append([]string{"busybox"}, args...))
	default:
		p := c.Process.(*pod)
		return b.command(p.env, append([]string{"nsenter", "-t", fmt.Sprint(p.cmd.Process.Pid), "-n", "-m", "-u", "-r"}, args...))
	}
}

// Run runs the program outside any pod, so the paths in its variables are this machine's.
func (b podBackend) Run(c *dockertest.Container, args []string) (string, error) {
	from := b.templateOf(c)
	for _, name := range from.secrets {
		b.pl.writeSecretIfAbsent(name)
	}
	paths := strings.NewReplacer("=/run/secrets", "="+b.pl.secretsDir, "=/data", "="+b.pl.t.TempDir())
	env := strings.Fields(paths.Replace(strings.Join(from.env, " ")))
	return b.command(env, append([]string{filepath.Join(imageDir(c), "shop")}, args...))
}

func (b podBackend) ReadFile(c *dockertest.Container, path string) ([]byte, error) {
	return os.ReadFile(filepath.Join(imageDir(c), path))
}

func (podBackend) Sleep(d time.Duration) { <-time.After(d) }

func (b podBackend) command(env, args []string) (string, error) {
	out, code := execInDir(b.pl.t, b.pl.roots, env, args...)
	if code != 0 {
		return out, fmt.Errorf("exit code %d", code)
	}
	return out, nil
}

// query returns the first column of a statement's first row.
func (b podBackend) query(statement string) (value string, err error) {
	db, err := sql.Open("pgx", strings.TrimSpace(b.pl.secrets["database"]))
	require.NoError(b.pl.t, err)
	err = db.QueryRowContext(b.pl.t.Context(), statement).Scan(&value)
	return value, errors.Join(err, db.Close())
}
