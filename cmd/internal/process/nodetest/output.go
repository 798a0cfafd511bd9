package nodetest

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"
)

// The captured output lags behind the running process: a node may log after it has responded, and a goroutine copies the pipe. So most
// methods below wait, either for a text or for the exit.

// AwaitOutput waits until the output contains all the texts, and returns the output so far.
func (n *Node) AwaitOutput(text string, more ...string) string {
	n.t.Helper()
	for _, text := range append([]string{text}, more...) {
		n.AwaitOutputCount(text, 1)
	}
	return n.output.String()
}

// AwaitOutputCount waits until the output contains a text at least count times, and returns how often it does.
func (n *Node) AwaitOutputCount(text string, count int) (found int) {
	n.t.Helper()
	n.await(func() error {
		if found = n.CountInOutput(text); found < count {
			return fmt.Errorf("the output contains %q %d times, want %d", text, found, count)
		}
		return nil
	})
	return found
}

// AwaitOutputMatch waits until the output matches a regular expression, and returns the first match and its groups.
func (n *Node) AwaitOutputMatch(pattern string) (match []string) {
	n.t.Helper()
	re := regexp.MustCompile(pattern)
	n.await(func() error {
		if match = re.FindStringSubmatch(n.output.String()); match == nil {
			return fmt.Errorf("the output does not match %q", pattern)
		}
		return nil
	})
	return match
}

// FinalOutput waits until the process exits, and returns all of its output.
func (n *Node) FinalOutput() string {
	n.t.Helper()
	n.Wait()
	return n.output.String()
}

// RequireOutputLacks fails the test if the output so far contains one of the texts. It can miss the latest lines of a running process.
// To rule that out, first stop the process or await a later line.
func (n *Node) RequireOutputLacks(texts ...string) {
	n.t.Helper()
	for _, text := range texts {
		require.NotContains(n.t, n.output.String(), text)
	}
}

// CountInOutput returns how often the output contains a text, without waiting. The output may lag, so use it to assert "at most" or in a
// polling loop. To assert "at least", use AwaitOutputCount.
func (n *Node) CountInOutput(text string) int { return strings.Count(n.output.String(), text) }

// Format implements fmt.Formatter, so that %s in a failure message prints the process's output so far.
func (n *Node) Format(f fmt.State, _ rune) { fmt.Fprint(f, n.output.String()) }

// OutputWriter returns a writer that appends to the captured output. Use it if StartProcess could not capture the process's streams,
// as for a process on a terminal.
func (n *Node) OutputWriter() io.Writer { return &n.output }

// outputBuffer collects the output of a process. It can be read while the process writes.
type outputBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *outputBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *outputBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}
