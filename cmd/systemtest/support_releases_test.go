package systemtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/reminder"
	"holon/modules/runtime/kernel"
)

// latestRelease is the release from which the tests upgrade node by node. The others upgrade with a stop.
const latestRelease = "0.6"

// releaseCommits has the commit of each release.
var releaseCommits = map[string]string{
	"0.1": "47fb551", "0.2": "86a1bbc", "0.3": "59d527e", "0.4": "fee654d", "0.5": "4b84bff", "0.6": "fc1b2907",
}

// builtReleases has a func() (string, error) for each release, which builds it once.
var builtReleases sync.Map

// buildRelease returns the binary of a release from the repository's history. Without its commit the test is skipped, and fails in CI.
func buildRelease(t *testing.T, release string) string {
	t.Helper()
	require.Contains(t, releaseCommits, release)
	commit := releaseCommits[release]
	if out, err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		missing := fmt.Sprintf("git has no commit %s to build; use a whole clone (git fetch --unshallow): %v: %s", commit, err, out)
		require.Empty(t, os.Getenv("CI"), missing)
		t.Skip(missing)
	}
	build, _ := builtReleases.LoadOrStore(release, sync.OnceValues(func() (string, error) { return buildCommit(release, commit) }))
	file, err := build.(func() (string, error))()
	require.NoError(t, err)
	return file
}

// buildCommit builds a release, with the module reminder if it is the latest.
func buildCommit(release, commit string) (string, error) {
	source, archive := filepath.Join(buildDir, commit), filepath.Join(buildDir, commit+".tar")
	for _, args := range [][]string{
		{"git", "-C", filepath.Join("..", ".."), "archive", "--prefix", commit + "/", "-o", archive, commit},
		{"tar", "-xf", archive, "-C", buildDir},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	main := filepath.Join(source, "cmd", "holon")
	if release == latestRelease {
		if err := errors.Join(
			os.CopyFS(filepath.Join(main, "reminder"), os.DirFS(filepath.Join("testdata", "reminder"))),
			os.WriteFile(filepath.Join(main, "main.go"), []byte(mainWithReminder), 0o600),
		); err != nil {
			return "", err
		}
	}
	// With the compiler flags of the present build, every package that has not changed since comes from the build cache.
	return goBuild(main, "holon-"+release, "-ldflags", "-s -w -X main.version="+release)
}

// buildTestProgram builds a package of testdata with the source of a release. call is the call in that package that runs the program and
// returns its exit code, with %q for the version.
func buildTestProgram(t *testing.T, release, name, call string) string {
	t.Helper()
	buildRelease(t, release) // unpacks the source
	dir := filepath.Join(buildDir, releaseCommits[release], "cmd", name)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.CopyFS(filepath.Join(dir, "program"), os.DirFS(filepath.Join("testdata", name))))
	useEarlierFiles(t, filepath.Join(dir, "program"), release)
	main := fmt.Sprintf(`package main; import ("os"; program "holon/cmd/%s/program"); func main() { os.Exit(program.`+call+`) }`, name, release)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(main), 0o600))
	file, err := goBuild(dir, name+"-"+release, "-ldflags", "-s -w")
	require.NoError(t, err)
	return file
}

// useEarlierFiles lets a file such as step.go.0.6 replace step.go, for the releases up to 0.6.
func useEarlierFiles(t *testing.T, dir, release string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go.*"))
	require.NoError(t, err)
	for _, file := range files {
		name, lastRelease, _ := strings.Cut(filepath.Base(file), ".go.")
		if release <= lastRelease {
			require.NoError(t, os.Rename(file, filepath.Join(dir, name+".go")))
		}
	}
}

const mainWithReminder = `package main

import (
	"os"

	"holon/cmd"
	"holon/cmd/holon/reminder"
)

var version string

func main() { os.Exit(cmd.Program{Name: "holon", Version: version, Modules: append(all(), reminder.Module())}.Main()) }
`

// programWithReminder is the tested program with a module that has timers and a schedule.
func programWithReminder() program.Program {
	p := testedProgram
	p.Modules = kernel.OpenAll(append(standardModules(), reminder.Module())...)
	return p
}

// reminderBinary returns the binary of programWithReminder.
func reminderBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("holon-reminder")
	require.NoError(t, err)
	return path
}

// remind sets a timer.
func (p *apiClient) remind(text string, at time.Time) {
	p.t.Helper()
	body, err := json.Marshal(reminder.Reminder{Text: text, At: at})
	require.NoError(p.t, err)
	p.expect(200, "POST", "/reminders/", string(body))
}

// requireReminded waits until these timers and runs of the schedule have taken effect, and no others.
func (p *apiClient) requireReminded(want ...string) {
	p.t.Helper()
	var texts []string
	require.Eventually(p.t, func() bool {
		texts = strings.Fields(string(p.expect(200, "GET", "/reminders/", "").body))
		return len(texts) >= len(want)
	}, 30*time.Second, 20*time.Millisecond, "want %v, got %v", want, &texts)
	require.ElementsMatch(p.t, want, texts)
}

// scheduledWork is the timers and schedules that a node reports.
type scheduledWork struct {
	Timers    admin.TimerList    `json:"timers"`
	Schedules admin.ScheduleList `json:"schedules"`
}

func (p *process) readScheduledWork() (now scheduledWork) {
	p.t.Helper()
	node := admin.Client{AdminAddr: p.Admin}
	require.NoError(p.t, node.Get(p.t.Context(), "/events/due", &now.Timers))
	require.NoError(p.t, node.Get(p.t.Context(), "/schedules", &now.Schedules))
	for i := range now.Timers.Items {
		now.Timers.Items[i].Due = now.Timers.Items[i].Due.UTC()
	}
	for i := range now.Schedules.Items {
		s := &now.Schedules.Items[i]
		s.Next, s.Began, s.Ended = s.Next.UTC(), s.Began.UTC(), s.Ended.UTC()
	}
	return now
}

// createScheduledWork leaves a timer that has fired, one that waits for a century, and a schedule that has run once.
func createScheduledWork(t *testing.T, client *apiClient, node *process) scheduledWork {
	t.Helper()
	client.remind("fired", time.Now())
	client.remind("waiting", time.Now().AddDate(100, 0, 0))
	node.RunCommand("schedules", "run", reminder.Sweep)
	client.requireReminded("fired", reminder.Sweep)
	require.Eventually(t, func() bool { return !node.readScheduledWork().Schedules.Items[0].Ended.IsZero() }, 10*time.Second, 10*time.Millisecond)
	return node.readScheduledWork()
}

// requirePreserved requires that a node has what createScheduledWork left, and can still run it. due are the timers that were set
// after that.
func (was scheduledWork) requirePreserved(t *testing.T, client *apiClient, node *process, due ...string) {
	t.Helper()
	due = append(due, "fired", reminder.Sweep)
	client.requireReminded(due...)
	require.Equal(t, was, node.readScheduledWork())
	node.RunCommand("events", "due", reminder.IsDue.Name, "waiting", "--now")
	node.RunCommand("schedules", "run", reminder.Sweep)
	client.requireReminded(append(due, "waiting", reminder.Sweep)...)
}
