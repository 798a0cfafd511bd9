package scaffold

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/template"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// dockerClient passes its arguments to a fakeEngine, and exits with the first line of the response.
const dockerClient = `#!/usr/bin/env bash
exec 3<> /dev/tcp/127.0.0.1/$ENGINE_PORT
IFS=$'\t'; echo "$*" >&3
read -r code <&3; cat <&3; exit "$code"
`

// fakeEngine stands in for Docker. It knows the commands of update.sh, and its containers run nothing.
type fakeEngine struct {
	t *testing.T
	// dir has the deploy files, and configs the output of the real "docker-compose config" for each compose file.
	dir     string
	configs map[string]string

	containers []*fakeContainer
	images     map[string]string
	lastID     int
	// defect is "exits" or "hangs" if containers that are created now do that.
	defect         string
	maxConnections int
	// wrap, if set, runs each command. It gets the script's process group.
	wrap func(group int, command func() error) error
}

type fakeContainer struct {
	id, service, image, imageName, defect string
	env                                   []string
	// inspections counts the checks of its health. It is healthy from the second on.
	inspections int
	isStopped   bool
}

func (c *fakeContainer) isHealthy() bool { return !c.isStopped && c.defect == "" && c.inspections > 1 }

type composeService struct {
	Image       string
	Scale       int
	Environment map[string]string
}

func (e *fakeEngine) services(file string) map[string]composeService {
	var project struct{ Services map[string]composeService }
	require.NoError(e.t, yaml.Unmarshal([]byte(e.configs[file]), &project))
	return project.Services
}

// replicas counts the program's containers, by "SERVICE IMAGE".
func (e *fakeEngine) replicas() map[string]int {
	counts := make(map[string]int)
	for _, c := range e.containers {
		if c.imageName == "shop" {
			counts[c.service+" "+c.image]++
		}
	}
	return counts
}

// isServing reports whether each service of one layout has a healthy replica.
func (e *fakeEngine) isServing() bool {
	isUp := func(service string) bool {
		return slices.ContainsFunc(e.containers, func(c *fakeContainer) bool { return c.service == service && c.isHealthy() })
	}
	return isUp("proxy") && isUp("postgres") && (isUp("shop") || isUp("shop-gateway") && isUp("shop-note") && isUp("shop-user"))
}

// update runs update.sh, and returns its output and exit code. The test fails if a command causes an outage.
func (e *fakeEngine) update(args ...string) (string, int) {
	e.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(e.t, err)
	var out strings.Builder
	c := exec.CommandContext(e.t.Context(), "sh", append([]string{filepath.Join(e.dir, "update.sh")}, args...)...)
	c.Env = []string{"PATH=" + e.dir + "/bin:" + os.Getenv("PATH"), fmt.Sprint("ENGINE_PORT=", listener.Addr().(*net.TCPAddr).Port)}
	c.Stdout, c.Stderr, c.SysProcAttr = &out, &out, &syscall.SysProcAttr{Setpgid: true}
	require.NoError(e.t, c.Start())
	var waiting sync.WaitGroup
	e.t.Cleanup(waiting.Wait)
	waiting.Go(func() { _ = errors.Join(c.Wait(), listener.Close()) }) // the caller checks the exit code
	hadOutage := false
	for wasServing := e.isServing(); ; hadOutage = hadOutage || wasServing && !e.isServing() {
		conn, err := listener.Accept()
		if err != nil {
			break
		}
		e.serve(conn, c.Process.Pid)
	}
	waiting.Wait()
	require.False(e.t, hadOutage, out.String())
	return out.String(), c.ProcessState.ExitCode()
}

func (e *fakeEngine) serve(conn net.Conn, group int) {
	defer conn.Close()
	line, err := bufio.NewReader(conn).ReadString('\n')
	require.NoError(e.t, err)
	var out strings.Builder
	command := func() error { return e.docker(&out, strings.Split(strings.TrimSuffix(line, "\n"), "\t")) }
	if e.wrap != nil {
		err = e.wrap(group, command)
	} else {
		err = command()
	}
	if err != nil {
		fmt.Fprint(conn, "17\n")
	} else {
		fmt.Fprint(conn, "0\n", &out)
	}
}

func (e *fakeEngine) docker(out *strings.Builder, args []string) error {
	isNamed := func(c *fakeContainer) bool { return slices.Contains(args, c.id) }
	named := slices.DeleteFunc(slices.Clone(e.containers), func(c *fakeContainer) bool { return !isNamed(c) })
	switch args[0] {
	case "compose":
		e.compose(out, args[2], args[3:])
	case "ps":
		require.Contains(e.t, args, "label=com.docker.compose.project=shop")
		for _, c := range e.containers {
			fmt.Fprintln(out, c.id)
		}
	case "inspect":
		for _, c := range named {
			e.inspect(out, args[2], c)
		}
		if len(named) < len(args[3:]) {
			return errors.New("no such container")
		}
	case "tag":
		if e.images[args[1]] == "" {
			return errors.New("no such image")
		}
		e.images[args[2]] = e.images[args[1]]
	case "stop":
		for _, c := range named {
			c.isStopped = true
		}
	case "rm":
		e.containers = slices.DeleteFunc(e.containers, func(c *fakeContainer) bool { return isNamed(c) && c.isStopped })
	default:
		require.Contains(e.t, []string{"logs", "exec"}, args[0])
		fmt.Fprintf(out, "%s of a replica that %s\n", args[0], named[0].defect)
	}
	return nil
}

func (e *fakeEngine) inspect(out *strings.Builder, format string, c *fakeContainer) {
	if strings.Contains(format, ".Health") {
		c.inspections++
	}
	toJSON := func(v any) (string, error) { text, err := json.Marshal(v); return string(text), err }
	parsed := template.Must(template.New("").Option("missingkey=error").Funcs(template.FuncMap{"json": toJSON}).Parse(format + "\n"))
	require.NoError(e.t, parsed.Execute(out, map[string]any{
		"Id": c.id, "Image": c.image, "RestartCount": map[string]int{"exits": c.inspections / 2}[c.defect],
		"Config": map[string]any{"Image": c.imageName, "Env": c.env, "Labels": map[string]string{"com.docker.compose.service": c.service}},
		"State":  map[string]any{"Status": "running", "Health": map[string]string{"Status": map[bool]string{true: "healthy", false: "starting"}[c.isHealthy()]}},
	}))
}

func (e *fakeEngine) compose(out *strings.Builder, file string, args []string) {
	switch args[0] {
	case "config":
		out.WriteString(e.configs[file])
	case "build":
		require.Regexp(e.t, `^VERSION=\d{8}-\d{6}`, args[2])
		e.lastID++
		id := fmt.Sprint("sha256:", e.lastID)
		e.images[id], e.images["shop"] = id, id
	case "exec":
		fmt.Fprintln(out, e.maxConnections)
	default:
		require.Subset(e.t, args, []string{"up", "--no-deps", "--no-recreate"})
		for name, s := range e.services(file) {
			if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, name+"=") }); i >= 0 {
				s.Scale, _ = strconv.Atoi(args[i][len(name)+1:])
			}
			if slices.Contains(args, name) {
				e.scale(name, s)
			}
		}
	}
}

// scale adds containers to a service until it has s.Scale.
func (e *fakeEngine) scale(name string, s composeService) {
	present := slices.DeleteFunc(slices.Clone(e.containers), func(c *fakeContainer) bool { return c.service != name })
	for range cmp.Or(s.Scale, 1) - len(present) {
		e.lastID++
		c := &fakeContainer{id: fmt.Sprintf("%064x", e.lastID), service: name, image: s.Image, imageName: s.Image, inspections: 2}
		if s.Image == "shop" {
			c.image, c.defect, c.inspections = e.images["shop"], e.defect, 0
		}
		for variable, value := range s.Environment {
			c.env = append(c.env, variable+"="+value)
		}
		e.containers = append(e.containers, c)
	}
}
