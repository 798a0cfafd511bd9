package loader_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

// unit holds the values of a systemd unit, by "Section.Key".
type unit map[string][]string

// readUnit parses the subset of systemd's syntax that the example units use.
func readUnit(t testing.TB, file string) unit {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	u, section := unit{}, ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "["); ok {
			section = strings.TrimSuffix(name, "]")
		} else if key, value, ok := strings.Cut(line, "="); ok && !strings.HasPrefix(line, "#") {
			key = section + "." + key
			u[key] = append(u[key], value)
		}
	}
	return u
}

func (u unit) one(t testing.TB, key string) string {
	t.Helper()
	require.Len(t, u[key], 1, key)
	return u[key][0]
}

func (u unit) duration(t testing.TB, key string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(strings.Replace(u.one(t, key), "min", "m", 1))
	require.NoError(t, err, key)
	return d
}

func TestServiceUnitHasValidSettings(t *testing.T) {
	service, socket := readUnit(t, "../../examples/deploy/systemd/holon.service"), readUnit(t, "../../examples/deploy/systemd/holon.socket")

	s := testSources(t)
	for _, variable := range service["Service.Environment"] {
		s.Env = append(s.Env, strings.ReplaceAll(variable, "%S", "/var/lib"))
	}
	l, err := loader.Load(s, modules())
	require.NoError(t, err)
	require.Empty(t, l.Warnings)
	kept := strings.Fields(service.one(t, "Service.StateDirectory"))
	require.Equal(t, "/var/lib/"+kept[0], l.Config.Data.Dir, "data outlives the service only in its state directory")

	require.Equal(t, "notify", service.one(t, "Service.Type"))
	require.Equal(t, "http", socket.one(t, "Socket.FileDescriptorName"))
	require.Equal(t, loader.Default().HTTP.Addr, socket.one(t, "Socket.ListenStream"), "nothing is open to others unless told")
	require.Equal(t, "holon.socket", service.one(t, "Unit.Requires"))
	require.Equal(t, "holon.socket", service.one(t, "Install.Also"))
}

// The unit repeats exit codes and a timeout as numbers. This package may not import cmd, so the test reads them from the source.
func TestServiceUnitMatchesExitCodesAndTimeouts(t *testing.T) {
	service := readUnit(t, "../../examples/deploy/systemd/holon.service")

	var final []string
	for _, code := range constants(t, "terminal/exit/exit.go", `(?m)^\t[A-Z]\w+ += (\d+)$`) {
		ofChaos := code == "69" || code == "130" // no node ends with these
		if code != "0" && code != "1" && !ofChaos {
			final = append(final, code)
		}
	}
	require.ElementsMatch(t, final, strings.Fields(service.one(t, "Service.RestartPreventExitStatus")))

	// A start has no time limit, because it checks the data. A stop has one, and systemd must wait longer, so that the node can report
	// which step was slow.
	require.Equal(t, "infinity", service.one(t, "Service.TimeoutStartSec"))
	found := constants(t, "node/start_stop.go", `StopTimeout += (\d+) \* time\.Second`)
	require.Len(t, found, 1)
	seconds, err := time.ParseDuration(found[0] + "s")
	require.NoError(t, err)
	require.Greater(t, service.duration(t, "Service.TimeoutStopSec"), seconds)
}

// constants returns the matches of the pattern's group in a file below cmd/internal.
func constants(t testing.TB, file, pattern string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "cmd", "internal", file))
	require.NoError(t, err)
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		found = append(found, match[1])
	}
	require.NotEmpty(t, found, "%s has nothing like %s", file, pattern)
	return found
}

func TestSystemdAcceptsTheUnits(t *testing.T) {
	service, socket := placedUnits(t)
	// A warning leaves the exit code 0.
	require.Empty(t, analyze(t, "verify", service, socket))
}

// The threshold is ten times systemd's exposure score. The unit scores 1.3, and 9.6 without its restrictions.
func TestServiceIsConfined(t *testing.T) {
	service, _ := placedUnits(t)
	report := analyze(t, "security", "--offline=true", "--no-pager", "--threshold=15", service)
	require.Contains(t, report, "Overall exposure level")
}

// placedUnits copies the units to a temporary folder, and makes them start a program that exists.
func placedUnits(t testing.TB) (service, socket string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"holon.service", "holon.socket"} {
		text, err := os.ReadFile(filepath.Join("../../examples/deploy/systemd", name))
		require.NoError(t, err)
		writeFile(t, dir, name, strings.Replace(string(text), "ExecStart=holon", "ExecStart=true", 1))
	}
	return filepath.Join(dir, "holon.service"), filepath.Join(dir, "holon.socket")
}

// analyze runs systemd-analyze, which works without a running systemd.
func analyze(t testing.TB, args ...string) string {
	t.Helper()
	tool, err := exec.LookPath("systemd-analyze")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("systemd-analyze is not here; CI has it")
	}
	require.NoError(t, err)
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), tool, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(t, cmd.Run(), "%s", &out)
	return out.String()
}
