package dockertest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// composeCommand is "docker compose". Its subcommand config is the real one, and the others act on that result.
type composeCommand struct {
	engine *Engine
	// home keeps the real Compose away from the user's own Docker.
	home   string
	lastID int
}

// project is the part of the output of config that the stand-in needs.
type project struct {
	Name     string
	Services map[string]service
	// call is the command that has loaded it, and files are that command's flags -f.
	call  Call
	files []string
}

type service struct {
	Image       string
	Build       *struct{ Context string }
	Scale       int
	Command     []string
	Environment map[string]*string
}

func (cc *composeCommand) run(call Call) (string, error) {
	p := project{call: call}
	args := call.Args[2:]
	for ; args[0] == "-f"; args = args[2:] {
		p.files = append(p.files, args[:2]...)
	}
	if args[0] == "config" {
		return cc.config(p, args[1:]...)
	}
	text, err := cc.config(p)
	if err != nil {
		return "", err
	}
	require.NoError(cc.engine.t, yaml.Unmarshal([]byte(text), &p))
	switch args[0] {
	case "build":
		return "", cc.build(p, strings.TrimPrefix(flagValue(args, "--build-arg"), "VERSION="))
	case "exec":
		require.Equal(cc.engine.t, "-T", args[1])
		return cc.engine.exec(cc.containersOf(p, args[2])[0].ID, args[3:])
	case "run":
		require.Equal(cc.engine.t, []string{"run", "--rm", "--no-deps", "-T"}, args[:4])
		c, err := cc.newContainer(p, args[4])
		if err != nil {
			return "", err
		}
		return cc.engine.backend.Run(c, args[5:])
	default:
		require.Equal(cc.engine.t, "up", args[0])
		return "", cc.up(p, args[1:])
	}
}

// configs has the results of the real Compose by all its inputs, because a run of it takes longer than most updates.
var configs sync.Map

func (cc *composeCommand) config(p project, flags ...string) (string, error) {
	c := exec.CommandContext(cc.engine.t.Context(), "docker-compose", slices.Concat(p.files, []string{"config"}, flags)...) //nolint:gosec // the script's arguments
	c.Dir = p.call.Dir
	c.Env = append([]string{"HOME=" + cc.home, "DOCKER_HOST=unix://" + cc.home + "/no-engine"}, p.call.Env...)
	key := fmt.Sprint(c.Dir, c.Args, p.call.Env)
	for _, name := range []string{".env", "compose.yaml", "compose.override.yaml", "compose.split.yaml", "compose.split.override.yaml"} {
		text, _ := os.ReadFile(filepath.Join(c.Dir, name)) // only one of them must exist
		key += name + string(text)
	}
	if out, ok := configs.Load(key); ok {
		return fmt.Sprint(out), nil
	}
	out, err := c.CombinedOutput()
	if err == nil {
		configs.Store(key, string(out))
	}
	return string(out), err
}

func (cc *composeCommand) newID() string {
	cc.lastID++
	return fmt.Sprintf("%064x", cc.lastID)
}

func (cc *composeCommand) build(p project, version string) error {
	if err := cc.engine.checkBuildx(); err != nil {
		return err
	}
	for _, s := range p.Services {
		if s.Build == nil {
			continue
		}
		content, err := cc.engine.backend.Build(s.Build.Context, version)
		if err != nil {
			return err
		}
		cc.engine.Images.Names[withTag(s.Image)] = &Image{
			ID: "sha256:" + cc.newID(), Project: p.Name, Version: version, Content: content, created: cc.engine.shell.now(),
		}
	}
	return nil
}

// up starts the named services, or else all. It adds containers until each has its scale.
func (cc *composeCommand) up(p project, args []string) error {
	recreates := slices.Contains(args, "--force-recreate")
	require.True(cc.engine.t, recreates || slices.Contains(args, "--no-recreate"), "up %s would replace all replicas at once", args)
	names := slices.Sorted(maps.Keys(p.Services))
	if slices.Contains(args, "--no-deps") {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(args, name) })
	}
	for _, name := range names {
		scale := cmp.Or(p.Services[name].Scale, 1)
		if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, name+"=") }); i >= 0 {
			scale, _ = strconv.Atoi(args[i][len(name)+1:]) // the script counts the containers afterwards
		}
		if recreates {
			for _, c := range cc.containersOf(p, name) {
				cc.engine.stop(c)
				cc.engine.remove(c)
			}
		}
		if err := cc.scaleUp(p, name, scale); err != nil {
			return err
		}
	}
	return nil
}

func (cc *composeCommand) scaleUp(p project, name string, scale int) error {
	present := len(cc.containersOf(p, name))
	require.GreaterOrEqual(cc.engine.t, scale, present, "Compose would remove containers of %s", name)
	for range scale - present {
		c, err := cc.newContainer(p, name)
		if err != nil {
			return err
		}
		cc.engine.Containers = append(cc.engine.Containers, c)
	}
	for _, c := range cc.containersOf(p, name) {
		cc.engine.start(c)
	}
	return nil
}

func (cc *composeCommand) containersOf(p project, name string) []*Container {
	return slices.DeleteFunc(slices.Clone(cc.engine.Containers), func(c *Container) bool { return c.Project != p.Name || c.Service != name })
}

func (cc *composeCommand) newContainer(p project, name string) (*Container, error) {
	s, exists := p.Services[name]
	if !exists {
		return nil, errors.New("no such service: " + name)
	}
	c := &Container{
		ID: cc.newID(), Project: p.Name, Service: name, Dir: p.call.Dir, ImageName: s.Image, Image: cc.engine.Images.Find(s.Image),
		Env: map[string]string{}, Command: s.Command, IsStopped: true,
	}
	for variable, value := range s.Environment {
		if value != nil {
			c.Env[variable] = *value
		}
	}
	if c.Image != nil {
		return c, nil
	}
	if !strings.Contains(s.Image, ":") { // only a tagged name is that of an image in a registry
		return nil, errors.New("no such image: " + s.Image)
	}
	hash, err := cc.config(p, "--hash", name)
	c.configHash = strings.TrimSpace(strings.TrimPrefix(hash, name))
	return c, err
}
