package modulestest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
)

// Generated fails the test if the contract in the test's folder has changed since the last go generate. The compiler catches a changed
// method, but not a changed //holon: option. Generated needs the go command.
func Generated(t *testing.T) {
	t.Helper()
	_, err := os.ReadDir(".") // makes go test discard its cached result when any file in this folder changes
	require.NoError(t, err)
	if out, err := exec.CommandContext(t.Context(), "go", "run", "holon/cmd/generate", "-check").CombinedOutput(); err != nil {
		t.Fatalf("holon/cmd/generate -check: %v\n%s", err, out)
	}
}

var updateFlag = flag.Bool("update", false, "rewrite the golden files")

// Updating reports whether the test was run with the flag -update. This package defines that flag, so use Updating for your own golden
// files.
func Updating() bool { return *updateFlag }

// Golden compares a contract with the file testdata/contract.golden, which lists its methods, topics and fields. Run the test with
// -update to create the file or to record additions.
//
// Nodes of two releases run side by side during an upgrade, so a contract may only grow within one major version. If a line of the
// file no longer applies, the test fails until the contract's Major is raised, even with -update. There are two exceptions: a
// topic's schema number may be raised, and a caller may be removed once no running release makes the call.
//
// Major governs only calls, because events wait in the database. An event's field may go once its type has a ConvertFrom method that reads it.
//
// The fields of an embedded struct count as those of the outer struct, so a field may move between the two.
//
// An empty file stands for a new module whose contract is not recorded yet. The test is then skipped.
func Golden(t *testing.T, c contract.Contract) {
	t.Helper()
	path := filepath.Join("testdata", "contract.golden")
	current := renderContract(c)
	raw, err := os.ReadFile(path)
	if !os.IsNotExist(err) || !*updateFlag {
		require.NoError(t, err, "cannot read the golden file; to create it, run: go test -update")
	}
	if len(raw) == 0 && !*updateFlag {
		t.Skipf("%s is empty: run go generate ./... to record the contract", path)
	}
	before := strings.FieldsFunc(string(raw), func(r rune) bool { return r == '\n' })
	if removed := removedLines(before, renderAccepted(c)); removed != nil {
		t.Fatalf("the contract of %s no longer has these lines: restore them. For a method you may raise the Major instead, and for an event "+
			"add a ConvertFrom method, or delete the lines from the file once no such event waits.\n"+
			"If a line has the name of an embedded struct in its path, delete the line and run go generate ./...\n"+
			"If the contract was never released, delete %s and run go generate ./...\n%s", c.Module, path, strings.Join(removed, "\n"))
	}
	if *updateFlag {
		text := strings.Join(current, "\n") + "\n"
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return
	}
	require.Equal(t, sortedText(before), sortedText(current),
		"the contract of %s has changed: review the difference, then record it with go generate ./... or go test -update", c.Module)
}

// sortedText joins lines for a comparison. Their order does not count, because moving a field into an embedded struct may change it.
func sortedText(lines []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(lines))), "\n")
}

// removedLines finds incompatible changes to a contract. It returns the lines of the old golden file (before) that the new file
// (current) lacks.
//
// A raised schema number and a removed caller are allowed, so these lines do not count. With another major version only the lines of
// topics count, and with another name of the module none.
func removedLines(before, current []string) (removed []string) {
	subjectOf := func(line string) string { return strings.Split(line, " ")[0] }
	if len(before) == 0 || subjectOf(before[0]) != subjectOf(current[0]) {
		return nil
	}
	isSameMajor := before[0] == current[0]
	for _, line := range before {
		isOfTopic := slices.Contains(before, subjectOf(line)+" event")
		if (isSameMajor || isOfTopic) && !stillApplies(line, current) {
			removed = append(removed, line)
		}
	}
	return removed
}

// stillApplies reports whether the current lines have a line, or differ from it only by a removed caller or a raised schema number.
func stillApplies(line string, current []string) bool {
	if slices.Contains(current, line) {
		return true
	}
	if method, _, namesCaller := strings.Cut(line, " for "); namesCaller && slices.Contains(current, method) {
		return true
	}
	topic, oldSchema, wasSchema := parseSchemaLine(line)
	return wasSchema && slices.ContainsFunc(current, func(other string) bool {
		otherTopic, schema, isSchema := parseSchemaLine(other)
		return isSchema && otherTopic == topic && schema > oldSchema
	})
}

// parseSchemaLine parses a line of the form "TOPIC schema N". For any other line, ok is false.
func parseSchemaLine(line string) (topic string, schema int, ok bool) {
	topic, number, ok := strings.Cut(line, " schema ")
	schema, err := strconv.Atoi(number)
	return topic, schema, ok && err == nil
}

// renderContract returns the lines of a contract's golden file. Each line states one fact, so an addition to the contract changes no
// existing line.
func renderContract(c contract.Contract) []string {
	var r rendering
	addContract(&r, c)
	return r.lines
}

func addContract(r *rendering, c contract.Contract) {
	r.lines = append(r.lines, fmt.Sprintf("%s v%d", c.Module, c.Major))
	for _, m := range c.Infos() {
		r.lines = append(r.lines, m.Name)
		if m.Idempotent {
			r.lines = append(r.lines, m.Name+" is idempotent")
		}
		for _, caller := range slices.Sorted(slices.Values(m.Callers)) {
			r.lines = append(r.lines, fmt.Sprintf("%s for %s", m.Name, caller))
		}
		r.addType(fieldPlace{path: m.Name + " request"}, m.Req)
		r.addType(fieldPlace{path: m.Name + " reply"}, m.Resp)
	}
	byName := func(a, b contract.AnyTopic) int { return strings.Compare(a.Info().Name, b.Info().Name) }
	for _, topic := range slices.SortedFunc(slices.Values(c.Topics), byName) {
		t := topic.Info()
		r.lines = append(r.lines, t.Name+" event", fmt.Sprintf("%s schema %d", t.Name, t.Schema))
		r.addType(fieldPlace{path: t.Name + " event"}, t.Event)
	}
}

// renderAccepted renders a contract together with the earlier event types that its topics convert.
func renderAccepted(c contract.Contract) []string {
	r := new(rendering)
	addContract(r, c)
	for _, topic := range c.Topics {
		for _, earlier := range shape.JSON.ConversionsOf(topic.Info().Event).EarlierTypes() {
			r.addType(fieldPlace{path: topic.Info().Name + " event"}, earlier)
		}
	}
	return r.lines
}
