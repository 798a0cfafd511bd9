package modulestest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
)

// Generated fails the test if the contract in the test's folder has changed since the last go generate. The compiler notices a changed
// method, but not a changed //holon: option. Generated runs the go command.
func Generated(t *testing.T) {
	t.Helper()
	_, err := os.ReadDir(".") // go test then drops its cached result when a file here changes, even if only in a comment
	require.NoError(t, err)
	if out, err := exec.CommandContext(t.Context(), "go", "run", "holon/cmd/generate", "-check").CombinedOutput(); err != nil {
		t.Fatalf("holon/cmd/generate -check: %v\n%s", err, out)
	}
}

var update = flag.Bool("update", false, "write golden files anew")

// Updating reports whether the test was run with -update.
func Updating() bool { return *update }

// Golden compares a contract with testdata/contract.golden. Nodes of two releases run side by side, so within a major a contract may only
// grow. If a line of the file is no longer true, the test fails until the major is raised, even with -update. The schema of a topic may be
// raised.
func Golden(t *testing.T, c contract.Contract) {
	t.Helper()
	path := filepath.Join("testdata", "contract.golden")
	now := render(c)
	raw, err := os.ReadFile(path)
	if !os.IsNotExist(err) || !*update {
		require.NoError(t, err, "make the file with: go test -update")
	}
	before := strings.FieldsFunc(string(raw), func(r rune) bool { return r == '\n' })
	require.Empty(t, lost(before, now), "the contract of %s lost this: keep it, or raise its Major. If it was never released, "+
		"delete %s and run go generate ./...", c.Module, path)
	text := strings.Join(now, "\n") + "\n"
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return
	}
	require.Equal(t, string(raw), text, "the contract of %s has grown; look at it and write it down with go generate ./... or go test -update", c.Module)
}

// lost returns the lines that are no longer true, none where the major is another.
func lost(before, now []string) (gone []string) {
	if len(before) == 0 || before[0] != now[0] {
		return nil
	}
	for _, line := range before {
		raised := func(now string) bool {
			topic, old, of := schemaOf(line)
			same, schema, is := schemaOf(now)
			return of && is && topic == same && schema > old
		}
		if !slices.Contains(now, line) && !slices.ContainsFunc(now, raised) {
			gone = append(gone, line)
		}
	}
	return gone
}

// schemaOf reads the line that names a topic's schema; ok is false for every other line.
func schemaOf(line string) (topic string, schema int, ok bool) {
	topic, number, ok := strings.Cut(line, " schema ")
	schema, err := strconv.Atoi(number)
	return topic, schema, ok && err == nil
}

// render says a contract line by line, each line true or false by itself.
func render(c contract.Contract) []string {
	lines := []string{fmt.Sprintf("%s v%d", c.Module, c.Major)}
	for _, m := range c.Infos() {
		lines = append(lines, m.Name)
		if m.Idempotent {
			lines = append(lines, m.Name+" is idempotent")
		}
		for _, caller := range slices.Sorted(slices.Values(m.Callers)) {
			lines = append(lines, fmt.Sprintf("%s for %s", m.Name, caller))
		}
		lines = append(lines, fields(m.Name+" request", m.Req)...)
		lines = append(lines, fields(m.Name+" reply", m.Resp)...)
	}
	byName := func(a, b contract.AnyTopic) int { return strings.Compare(a.Info().Name, b.Info().Name) }
	for _, topic := range slices.SortedFunc(slices.Values(c.Topics), byName) {
		t := topic.Info()
		lines = append(lines, t.Name+" event", fmt.Sprintf("%s schema %d", t.Name, t.Schema))
		lines = append(lines, fields(t.Name+" event", t.Event)...)
	}
	return lines
}

func fields(at string, t reflect.Type) []string {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return []string{at + ": time"}
	case contract.CrossesAsText(t):
		return []string{at + ": text"}
	case t.Kind() == reflect.Struct:
		var out []string
		for field := range t.Fields() {
			name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			if options != "" {
				options = " (" + options + ")"
			}
			for _, line := range fields(at+"."+cmp.Or(name, field.Name), field.Type) {
				out = append(out, line+options)
			}
		}
		return out
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return []string{at + ": bytes"}
	case t.Kind() == reflect.Slice:
		return fields(at+"[]", t.Elem())
	case t.Kind() == reflect.Map:
		return fields(at+"{"+keyKind(t.Key())+"}", t.Elem())
	case t.Kind() == reflect.Pointer:
		return fields(at+"?", t.Elem())
	default:
		return []string{at + ": " + t.Kind().String()}
	}
}

// keyKind names how the keys of a map are encoded, and is empty for strings.
func keyKind(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return ""
	case zero.CanInt(), zero.CanUint():
		return t.Kind().String()
	default:
		return "text"
	}
}
