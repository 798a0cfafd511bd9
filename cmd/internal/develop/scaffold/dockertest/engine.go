// Package dockertest stands in for Docker in tests of the generated update.sh.
//
// An [Engine] knows the commands of that script, and keeps the images and containers of one host. The real Compose reads the compose
// files. A [Backend] decides what an image contains and what a container does, so a test can simulate the program or really run it.
package dockertest

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	projectLabel = "com.docker.compose.project"
	serviceLabel = "com.docker.compose.service"
)

// Backend builds images and runs containers.
type Backend interface {
	// Build returns the content of an image that is built from the program in dir.
	Build(dir, version string) (content any, err error)
	Start(c *Container)
	// Stop returns when the containers have ended.
	Stop(containers []*Container)
	State(c *Container) State
	// Exec runs a command in a running container. Run runs the program in a container that exists only for that.
	Exec(c *Container, args []string) (output string, err error)
	Run(c *Container, args []string) (output string, err error)
	// ReadFile reads a file of a container's image.
	ReadFile(c *Container, path string) ([]byte, error)
	Sleep(d time.Duration)
}

// State is what "docker inspect" says of a container that was started.
type State struct {
	// IsRestarting is true if the container keeps exiting. IsHealthy is Docker's own health status, which may be out of date.
	IsRestarting, IsHealthy bool
}

// Container is a container that Compose has created.
type Container struct {
	ID, Project, Service string
	// Dir has the compose files. ImageName is the image as they name it. Image is nil if it comes from a registry.
	Dir, ImageName string
	Image          *Image
	Env            map[string]string
	Command        []string
	IsStopped      bool
	// Process belongs to the Backend.
	Process any

	configHash string
	startedAt  time.Time
}

// Engine is the Docker engine of one host.
type Engine struct {
	Images Images
	// Containers are in the order of their creation.
	Containers []*Container
	// HasBuildx is false if the plugin is missing, without which a build fails.
	HasBuildx bool

	t       *testing.T
	backend Backend
	compose composeCommand
	shell   shell
}

// NewEngine returns a host without images or containers. The programs bash and docker-compose must be on PATH.
func NewEngine(t *testing.T, backend Backend) *Engine {
	t.Helper()
	e := &Engine{t: t, backend: backend, HasBuildx: true, Images: Images{Names: map[string]*Image{}}}
	e.compose = composeCommand{engine: e, home: t.TempDir()}
	e.shell = newShell(t, e)
	return e
}

// Run runs a shell script, whose docker is this engine. It returns the output and the exit code.
func (e *Engine) Run(s Script) (output string, code int) {
	e.t.Helper()
	return e.shell.run(s)
}

// docker runs one command of the client.
func (e *Engine) docker(c Call) (string, error) {
	args := c.Args[1:]
	switch args[0] {
	case "compose":
		return e.compose.run(c)
	case "buildx":
		return "", e.checkBuildx()
	case "tag":
		return "", e.Images.tag(args[1], args[2])
	case "image":
		return e.Images.run(e.t, args[1:], e.Containers)
	case "ps":
		return e.list(args), nil
	case "exec":
		return e.exec(args[1], args[2:])
	case "cp":
		return e.copyOut(args[1])
	default:
		return e.changeOrInspect(args)
	}
}

func (e *Engine) checkBuildx() error {
	if !e.HasBuildx {
		return errors.New("failed to parse platform")
	}
	return nil
}

func (e *Engine) find(id string) (*Container, error) {
	i := slices.IndexFunc(e.Containers, func(c *Container) bool { return c.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("no such container: %s", id)
	}
	return e.Containers[i], nil
}

// list prints the newest container first, as Docker does.
func (e *Engine) list(args []string) (ids string) {
	for _, c := range slices.Backward(e.Containers) {
		labels := []string{projectLabel + "=" + c.Project, serviceLabel + "=" + c.Service, "com.docker.compose.oneoff=False"}
		isMissing := func(arg string) bool {
			label, isFilter := strings.CutPrefix(arg, "label=")
			return isFilter && !slices.Contains(labels, label)
		}
		if !slices.ContainsFunc(args, isMissing) {
			ids += c.ID + "\n"
		}
	}
	return ids
}

func (e *Engine) exec(id string, args []string) (string, error) {
	c, err := e.find(id)
	if err != nil {
		return "", err
	}
	if status := e.status(c); status != "running" {
		return "", fmt.Errorf("container %s is %s", id, status)
	}
	return e.backend.Exec(c, args)
}

// copyOut returns the file that CONTAINER:PATH names, as a tar archive.
func (e *Engine) copyOut(source string) (string, error) {
	id, path, _ := strings.Cut(source, ":")
	c, err := e.find(id)
	if err != nil {
		return "", err
	}
	content, err := e.backend.ReadFile(c, path)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	archive := tar.NewWriter(&out)
	require.NoError(e.t, archive.WriteHeader(&tar.Header{Name: "file", Size: int64(len(content))}))
	_, err = archive.Write(content)
	require.NoError(e.t, errors.Join(err, archive.Close()))
	return out.String(), nil
}

// changeOrInspect runs a command that ends with a list of containers.
func (e *Engine) changeOrInspect(args []string) (out string, err error) {
	firstID, isKnown := map[string]int{"inspect": 3, "logs": 3, "rm": 2, "stop": 1, "start": 1}[args[0]]
	require.True(e.t, isKnown, "docker %s", args)
	var named []*Container
	for _, id := range args[firstID:] {
		c, err := e.find(id)
		if err != nil {
			return "", err
		}
		named = append(named, c)
	}
	if args[0] == "stop" {
		e.stop(named...)
		return "", nil
	}
	for _, c := range named {
		switch args[0] {
		case "inspect":
			out += e.inspect(args[2], c)
		case "logs":
			out += "the log of " + c.Service + "\n"
		case "start":
			e.start(c)
		case "rm":
			require.True(e.t, c.IsStopped, "docker rm refuses a running container")
			e.remove(c)
		}
	}
	return out, nil
}

func (e *Engine) start(c *Container) {
	if c.IsStopped {
		c.IsStopped = false
		c.startedAt = time.Now()
		e.backend.Start(c)
	}
}

func (e *Engine) stop(containers ...*Container) {
	running := slices.DeleteFunc(slices.Clone(containers), func(c *Container) bool { return c.IsStopped })
	e.backend.Stop(running)
	for _, c := range running {
		c.IsStopped = true
	}
}

func (e *Engine) remove(c *Container) {
	e.Containers = slices.DeleteFunc(e.Containers, func(other *Container) bool { return other == c })
}

func (e *Engine) status(c *Container) string {
	switch {
	case c.IsStopped:
		return "exited"
	case e.backend.State(c).IsRestarting:
		return "restarting"
	default:
		return "running"
	}
}

func (e *Engine) inspect(format string, c *Container) string {
	state := e.backend.State(c)
	health, restarts, image := "starting", 0, "sha256:pulled"
	if state.IsHealthy {
		health = "healthy"
	}
	if state.IsRestarting {
		restarts = 1
	}
	if c.Image != nil {
		image = c.Image.ID
	}
	var env []string
	for name, value := range c.Env {
		env = append(env, name+"="+value)
	}
	labels := map[string]string{projectLabel: c.Project, serviceLabel: c.Service, "com.docker.compose.config-hash": c.configHash}
	return render(e.t, format, map[string]any{
		"Id": c.ID, "Image": image, "RestartCount": restarts,
		"Config": map[string]any{"Image": c.ImageName, "Env": env, "Labels": labels},
		"State": map[string]any{
			"Status": e.status(c), "StartedAt": c.startedAt.UTC().Format(time.RFC3339Nano), "Health": map[string]string{"Status": health},
		},
	})
}

// render executes the template of a flag --format.
func render(t *testing.T, format string, data map[string]any) string {
	t.Helper()
	toJSON := func(v any) (string, error) {
		text, err := json.Marshal(v)
		return string(text), err
	}
	parsed, err := template.New("").Option("missingkey=error").Funcs(template.FuncMap{"json": toJSON}).Parse(format + "\n")
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, parsed.Execute(&out, data))
	return out.String()
}
