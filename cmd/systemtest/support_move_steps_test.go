package systemtest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/reminder"
	"holon/modules/runtime/kernel"
)

// runStepping runs the tested program, with a module that has timers and a schedule for each second. After it has logged a step of a move,
// the node waits until the test lets it go on. So a test can kill a process or cut the network exactly there, without a hook in the product.
func runStepping() {
	p := testedProgram
	p.Modules = kernel.OpenAll(append(standardModules(), reminder.WithCron("@every 1s"))...)
	log := stepWriter{report: os.NewFile(3, "report"), resume: os.NewFile(4, "resume")}
	os.Exit(cli.Run(context.Background(), os.Args[1:], program.CommandEnvironment{Program: p, In: os.Stdin, Out: os.Stdout, Err: log, Env: os.Environ()})) //nolint:forbidigo // it is the main of a node
}

var loggedStep = regexp.MustCompile(` move .*\bstep=([a-z-]+)`)

// stepWriter is the standard error of runStepping.
type stepWriter struct{ report, resume *os.File }

func (w stepWriter) Write(line []byte) (int, error) {
	n, err := os.Stderr.Write(line)
	if step := loggedStep.FindSubmatch(line); step != nil {
		if _, err := fmt.Fprintf(w.report, "%s\n", step[1]); err == nil {
			_, _ = w.resume.Read(make([]byte, 1)) // an error means that the test has ended
		}
	}
	return n, err
}

// steppingBinary is the binary of runStepping.
func steppingBinary(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("holon-stepping")
	require.NoError(t, err)
	return path
}

// launchStepping launches a node of a binary. If that is steppingBinary, the node waits at each step of a move until atStep has returned.
func launchStepping(t *testing.T, path, dir string, atStep func(step string), args ...string) *process {
	t.Helper()
	reports, report, err := os.Pipe()
	require.NoError(t, err)
	defer report.Close()
	resume, resumes, err := os.Pipe()
	require.NoError(t, err)
	defer resume.Close()

	var reader sync.WaitGroup
	t.Cleanup(reader.Wait) // runs after the node is killed
	reader.Go(func() {
		defer reports.Close()
		defer resumes.Close()
		for lines := bufio.NewScanner(reports); lines.Scan(); {
			atStep(lines.Text())
			_, _ = io.WriteString(resumes, "\n") // atStep may have killed the node
		}
	})
	return launchWith(t, dir, func(c *exec.Cmd) { c.Path, c.Args[0], c.ExtraFiles = path, path, []*os.File{report, resume} }, args...)
}
