package scaffold

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/dockertest"
)

// deployment is a folder with the test program shop and its deploy files, on a host with a stand-in for Docker.
type deployment struct {
	t    *testing.T
	host *simulation
	// root has go.mod. project is the Compose project that the test expects the files to name.
	root, project string
	env           []string
	// modules replace those of shop when the files are generated again.
	modules []ModuleRequirements
	// intercept, if set, gets each command of the next script.
	intercept func(c dockertest.Call, run func() error) error
}

// newDeployment returns a deployment on a host of its own. It has not started yet.
func newDeployment(t *testing.T) *deployment {
	t.Helper()
	requireTools(t, "docker-compose", "bash")
	t.Parallel()
	host := &simulation{databases: map[string]release{}}
	host.engine = dockertest.NewEngine(t, host)
	return &deployment{t: t, host: host, root: writeTestDeployment(t, "shop"), project: "shop"}
}

// startDeployment returns a deployment that runs the release v1.
func startDeployment(t *testing.T) *deployment {
	t.Helper()
	d := newDeployment(t)
	d.deploy("v1")
	return d
}

// clone returns another folder with the program on the same host. The caller must give its files the project's name.
func (d *deployment) clone(project string) *deployment {
	return &deployment{t: d.t, host: d.host, root: writeTestDeployment(d.t, "shop"), project: project}
}

// write writes a file in the folder deploy.
func (d *deployment) write(name, text string) {
	d.t.Helper()
	require.NoError(d.t, writeFile(filepath.Join(d.root, "deploy", name), text))
}

// edit replaces text in a file of the folder deploy.
func (d *deployment) edit(name, old, replacement string) {
	d.t.Helper()
	text := readText(d.t, d.root, "deploy", name)
	require.Contains(d.t, text, old)
	d.write(name, strings.Replace(text, old, replacement, 1))
}

// setRelease changes the program's source.
func (d *deployment) setRelease(words ...string) { d.write("../release", strings.Join(words, " ")) }

// regenerate does what "new deploy --force" does.
func (d *deployment) regenerate() {
	d.t.Helper()
	if d.modules == nil {
		d.modules = testPrograms()["shop"]
	}
	options := testDeployOptions(d.t, "shop", d.modules)
	options.ProgramDir, options.OutputDir, options.Force = d.root, filepath.Join(d.root, "deploy"), true
	_, err := WriteDeployFiles(d.t.Context(), options)
	require.NoError(d.t, err)
}

// isServing reports whether each service of one layout has a ready replica.
func (d *deployment) isServing() bool {
	has := func(service string) bool { return d.host.hasReady(d.project, service) }
	return has("shop") || has("shop-gateway") && has("shop-note") && has("shop-user")
}

func (d *deployment) containers(service string) []*dockertest.Container {
	return slices.DeleteFunc(slices.Clone(d.host.engine.Containers), func(c *dockertest.Container) bool {
		return c.Project != d.project || c.Service != service
	})
}

// replicas counts the program's containers, by "SERVICE RELEASE". A release is the first word of its text.
func (d *deployment) replicas() map[string]int {
	counts := make(map[string]int)
	for _, c := range d.host.engine.Containers {
		if c.Project == d.project && c.Image != nil {
			counts[c.Service+" "+strings.Fields(string(releaseOf(c)))[0]]++
		}
	}
	return counts
}

func allInOneOf(name string) map[string]int { return map[string]int{"shop " + name: 3} }

func splitOf(name string) map[string]int {
	return map[string]int{"shop-gateway " + name: 2, "shop-note " + name: 2, "shop-user " + name: 2}
}

// releaseNamed returns the release in the image with a name, or "" if there is none.
func (d *deployment) releaseNamed(name string) string {
	image := d.host.engine.Images.Find(name)
	if image == nil {
		return ""
	}
	return strings.Fields(string(image.Content.(simulatedImage).release))[0]
}

// versionOf returns the version of a replica of a release.
func (d *deployment) versionOf(name string) string {
	for _, c := range slices.Backward(d.host.engine.Containers) {
		if c.Project == d.project && c.Image != nil && releaseOf(c).has(name) {
			return c.Image.Version
		}
	}
	return "none"
}

// imageNames returns the host's names of images that begin with a prefix.
func (d *deployment) imageNames(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.host.engine.Images.Names)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// result is how a script has ended.
type result struct {
	output string
	code   int
}

func (r result) lastLine() string {
	return r.output[strings.LastIndex(strings.TrimSpace(r.output), "\n")+1:]
}

// run runs a command in the folder of go.mod. The test fails if it removes a replica although the others do not serve.
func (d *deployment) run(command string) result {
	d.t.Helper()
	intercept, hasRemovedTooMuch := d.intercept, false
	d.intercept = nil
	out, code := d.host.engine.Run(dockertest.Script{Dir: d.root, Command: command, Env: d.env, Intercept: func(c dockertest.Call, run func() error) error {
		defer func() { hasRemovedTooMuch = hasRemovedTooMuch || c.Args[1] == "rm" && !d.isServing() }()
		if intercept == nil {
			return run()
		}
		return intercept(c, run)
	}})
	require.False(d.t, hasRemovedTooMuch, "the script has removed replicas, and the others do not serve:\n%s", out)
	return result{out, code}
}

func (d *deployment) update(args ...string) result {
	d.t.Helper()
	return d.run("sh deploy/update.sh " + strings.Join(args, " "))
}

// deploy updates the all-in-one layout to a release, and returns its version.
func (d *deployment) deploy(words ...string) string {
	d.t.Helper()
	d.setRelease(words...)
	d.requireUpdate(allInOneOf(words[0]))
	return d.versionOf(words[0])
}

// requireUpdate runs update.sh, and checks that exactly these replicas serve afterwards.
func (d *deployment) requireUpdate(replicas map[string]int, args ...string) result {
	d.t.Helper()
	r := d.update(args...)
	require.Zero(d.t, r.code, r.output)
	require.Equal(d.t, replicas, d.replicas(), r.output)
	require.True(d.t, d.isServing())
	return r
}

// requireRefusal runs update.sh, and checks that it fails with the reason, and leaves the replicas and their image as they were.
func (d *deployment) requireRefusal(reason string, args ...string) result {
	d.t.Helper()
	replicas, image := d.replicas(), d.host.engine.Images.Find(d.project)
	r := d.update(args...)
	require.Equal(d.t, 1, r.code, r.output)
	require.Equal(d.t, replicas, d.replicas(), r.output)
	require.Equal(d.t, image, d.host.engine.Images.Find(d.project))
	require.Contains(d.t, r.output, reason)
	return r
}

// signalWhen sends the next script a signal after the first command at which isDue returns true.
func (d *deployment) signalWhen(s syscall.Signal, isDue func(dockertest.Call) bool) {
	isSent := false
	d.intercept = func(c dockertest.Call, run func() error) error {
		err := run()
		if !isSent && isDue(c) {
			isSent = true
			return errors.Join(err, c.Signal(s))
		}
		return err
	}
}

// hasMigrated is true once a breaking migration has run.
func (d *deployment) hasMigrated(dockertest.Call) bool {
	return d.host.databases[d.project].has(breaks)
}

func isCommand(name string) func(dockertest.Call) bool {
	return func(c dockertest.Call) bool { return c.Args[1] == name }
}

// describeService returns what the last line of a failed update must say, going by the containers.
func (d *deployment) describeService() string {
	var versions []string
	count := 0
	for _, c := range d.host.engine.Containers {
		if c.Project == d.project && c.Image != nil {
			count++
			if d.host.isReady(c) {
				versions = append(versions, c.Image.Version)
			}
		}
	}
	if versions == nil {
		return "no replica serves"
	}
	ready := len(versions)
	slices.SortFunc(versions, cmp.Compare)
	return fmt.Sprintf("%d of %d replicas serve version %s;", ready, count, strings.Join(slices.Compact(versions), " and "))
}
