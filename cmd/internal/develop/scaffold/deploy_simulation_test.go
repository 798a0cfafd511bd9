package scaffold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/develop/scaffold/dockertest"
)

// A simulated release is the text of the program's file "release": a name, followed by any of these words.
const (
	doesNotCompile = "does-not-compile"
	exits          = "exits"
	hangs          = "hangs"
	// breaks has a migration that breaks the releases without this word.
	breaks = "breaks"
	// renamesField fails the check, unless acceptName is accepted. Its replicas start anyway, as they do while no event waits.
	renamesField = "renames-field"
	acceptName   = "note.added:text"
	// unreachable has replicas that are ready, but that the proxy cannot reach.
	unreachable = "unreachable"
)

// startupTime is how long a simulated replica needs to migrate the data and become ready.
const startupTime = 2 * time.Second

// simulation is a dockertest.Backend that behaves as holon, HAProxy and PostgreSQL were seen to on Docker. Its time passes only while a
// script sleeps. TestUpdateOfARealProgram in systemtest runs the real ones.
type simulation struct {
	engine *dockertest.Engine
	// databases has the release that has last started in each project.
	databases map[string]release
}

type release string

func (r release) has(word string) bool { return slices.Contains(strings.Fields(string(r)), word) }

// simulatedImage is the content of an image. digest is empty if the Dockerfile writes none.
type simulatedImage struct {
	release release
	digest  string
}

// simulatedProcess is the state of a container. wasReady is Docker's health status, which outlasts the readiness by half a minute.
type simulatedProcess struct {
	age             time.Duration
	exits, wasReady bool
}

func releaseOf(c *dockertest.Container) release { return c.Image.Content.(simulatedImage).release }

func processOf(c *dockertest.Container) *simulatedProcess { return c.Process.(*simulatedProcess) }

func hasDatabase(c *dockertest.Container) bool { return c.Env["HOLON_DATABASE_FILE"] != "" }

func (s *simulation) Build(dir, _ string) (any, error) {
	text, err := os.ReadFile(filepath.Join(dir, "release"))
	image := simulatedImage{release: release(text)}
	if image.release.has(doesNotCompile) {
		return nil, errors.New("syntax error")
	}
	if dockerfile, _ := os.ReadFile(filepath.Join(dir, "deploy", "Dockerfile")); strings.Contains(string(dockerfile), "/etc/program-digest") {
		image.digest = fmt.Sprintf("%x  -\n", text)
	}
	return image, err
}

func (s *simulation) Start(c *dockertest.Container) {
	p := new(simulatedProcess)
	if c.Service == "proxy" {
		config, _ := os.ReadFile(filepath.Join(c.Dir, "haproxy.cfg"))
		p.exits = strings.Contains(string(config), "mistake")
	}
	c.Process = p
}

func (s *simulation) Stop([]*dockertest.Container) {}

func (s *simulation) Sleep(d time.Duration) {
	for _, c := range s.engine.Containers {
		p := processOf(c)
		p.age += d
		if c.Image == nil || c.IsStopped || p.wasReady || p.exits || p.age < startupTime || releaseOf(c).has(hangs) {
			continue
		}
		p.exits = releaseOf(c).has(exits) || s.isLockedOut(c)
		p.wasReady = !p.exits
		if p.wasReady && hasDatabase(c) {
			s.databases[c.Project] = releaseOf(c)
		}
	}
}

func (s *simulation) isLockedOut(c *dockertest.Container) bool {
	return hasDatabase(c) && s.databases[c.Project].has(breaks) && !releaseOf(c).has(breaks)
}

func (s *simulation) isReady(c *dockertest.Container) bool {
	return c.Image != nil && !c.IsStopped && processOf(c).wasReady && !processOf(c).exits && !s.isLockedOut(c)
}

// hasReady reports whether a service has a ready replica that can be reached.
func (s *simulation) hasReady(project, service string) bool {
	return slices.ContainsFunc(s.engine.Containers, func(c *dockertest.Container) bool {
		return c.Project == project && c.Service == service && s.isReady(c) && !releaseOf(c).has(unreachable)
	})
}

func (s *simulation) State(c *dockertest.Container) dockertest.State {
	return dockertest.State{IsRestarting: processOf(c).exits, IsHealthy: processOf(c).wasReady}
}

func (s *simulation) Exec(c *dockertest.Container, args []string) (string, error) {
	switch command := strings.Join(args, " "); {
	case args[0] == "psql":
		return regexp.MustCompile(`\d+$`).FindString(strings.Join(c.Command, " ")), nil
	case args[0] == "wget" && (s.hasReady(c.Project, "shop") || s.hasReady(c.Project, "shop-gateway")):
		return "", nil
	case command == "/shop version -o json":
		return fmt.Sprintf("{\n  \"version\": %q,\n  \"follows\": \"0.5\"\n}\n", c.Image.Version), nil
	case command == "/shop health" && s.isReady(c):
		return "", nil
	default:
		return "", errors.New(command + " fails")
	}
}

// Run is the command check.
func (s *simulation) Run(c *dockertest.Container, args []string) (string, error) {
	own, last := releaseOf(c), s.databases[c.Project]
	switch {
	case last == "" || !hasDatabase(c):
		return "", errors.New("no module has data there, so nothing was checked")
	case own.has(renamesField) != last.has(renamesField) && !slices.Contains(strings.Split(c.Env["HOLON_ACCEPT"], ","), acceptName):
		return "unsafe  " + acceptName + "\n", errors.New("this release is not safe to deploy")
	case s.isLockedOut(c):
		return "refused  note:release\n", errors.New("this release is not safe to deploy")
	case own.has(breaks) && !last.has(breaks):
		return "older nodes:    fail requests\nsafe to deploy\n", nil
	default:
		return strings.Join(args, " ") + ": safe to deploy\n", nil
	}
}

func (s *simulation) ReadFile(c *dockertest.Container, path string) ([]byte, error) {
	digest := c.Image.Content.(simulatedImage).digest
	if digest == "" || path != "/etc/program-digest" {
		return nil, os.ErrNotExist
	}
	return []byte(digest), nil
}
