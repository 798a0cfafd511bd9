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
	"google.golang.org/protobuf/reflect/protoreflect"

	"holon/transport/contract"
	"holon/transport/shape"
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
	if removed := removedLines(before, append(slices.Clone(current), renderConvertedEvents(c)...)); removed != nil {
		t.Fatalf("the contract of %s no longer has these lines: restore them. For a method you may raise the Major instead, and for an event "+
			"add a ConvertFrom method, or delete the lines from the file once no such event waits.\n"+
			"If the contract was never released, delete %s and run go generate ./...\n%s", c.Module, path, strings.Join(removed, "\n"))
	}
	text := strings.Join(current, "\n") + "\n"
	if *updateFlag {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return
	}
	require.Equal(t, string(raw), text,
		"the contract of %s has changed: review the difference, then record it with go generate ./... or go test -update", c.Module)
}

// removedLines finds incompatible changes to a contract. It returns the lines of the old golden file (before) that the new file
// (current) lacks.
//
// A raised schema number and a removed caller are allowed, so these lines do not count. With another major version only the lines of
// topics count, and with another name of the module none.
func removedLines(before, current []string) (removed []string) {
	if len(before) == 0 || strings.Split(before[0], " ")[0] != strings.Split(current[0], " ")[0] {
		return nil
	}
	for _, line := range before {
		if subject, _, _ := strings.Cut(line, " "); before[0] != current[0] && !slices.Contains(before, subject+" event") {
			continue
		}
		raisesSchema := func(current string) bool {
			topic, oldSchema, wasSchema := parseSchemaLine(line)
			currentTopic, schema, isSchema := parseSchemaLine(current)
			return wasSchema && isSchema && topic == currentTopic && schema > oldSchema
		}
		method, _, namesCaller := strings.Cut(line, " for ")
		if !slices.Contains(current, line) && (!namesCaller || !slices.Contains(current, method)) && !slices.ContainsFunc(current, raisesSchema) {
			removed = append(removed, line)
		}
	}
	return removed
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
	lines := []string{fmt.Sprintf("%s v%d", c.Module, c.Major)}
	for _, m := range c.Infos() {
		lines = append(lines, m.Name)
		if m.Idempotent {
			lines = append(lines, m.Name+" is idempotent")
		}
		for _, caller := range slices.Sorted(slices.Values(m.Callers)) {
			lines = append(lines, fmt.Sprintf("%s for %s", m.Name, caller))
		}
		lines = append(lines, renderFields(m.Name+" request", m.Req)...)
		lines = append(lines, renderFields(m.Name+" reply", m.Resp)...)
	}
	byName := func(a, b contract.AnyTopic) int { return strings.Compare(a.Info().Name, b.Info().Name) }
	for _, topic := range slices.SortedFunc(slices.Values(c.Topics), byName) {
		t := topic.Info()
		lines = append(lines, t.Name+" event", fmt.Sprintf("%s schema %d", t.Name, t.Schema))
		lines = append(lines, renderFields(t.Name+" event", t.Event)...)
	}
	return lines
}

// renderConvertedEvents returns the lines of the earlier event types that the contract's topics convert.
func renderConvertedEvents(c contract.Contract) (lines []string) {
	for _, topic := range c.Topics {
		for _, earlier := range shape.JSON.ConversionsOf(topic.Info().Event).EarlierTypes() {
			lines = append(lines, renderFields(topic.Info().Name+" event", earlier)...)
		}
	}
	return lines
}

// renderFields returns one line for each leaf field of type t, with the field's path and its encoding.
func renderFields(path string, t reflect.Type) []string {
	switch {
	case t == reflect.TypeFor[time.Time]():
		return []string{path + ": time"}
	case contract.EncodesAsText(t):
		return []string{path + ": text"}
	case contract.IsProtobuf(t):
		return renderProtobuf(path, reflect.New(t).Interface().(protoreflect.ProtoMessage).ProtoReflect().Descriptor(), nil)
	case t.Kind() == reflect.Struct:
		var out []string
		for field := range t.Fields() {
			name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			if options != "" {
				options = " (" + options + ")"
			}
			for _, line := range renderFields(path+"."+cmp.Or(name, field.Name), field.Type) {
				out = append(out, line+options)
			}
		}
		return out
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return []string{path + ": bytes"}
	case t.Kind() == reflect.Slice:
		return renderFields(path+"[]", t.Elem())
	case t.Kind() == reflect.Map:
		return renderFields(path+"{"+mapKeyKind(t.Key())+"}", t.Elem())
	case t.Kind() == reflect.Pointer:
		return renderFields(path+"?", t.Elem())
	default:
		return []string{path + ": " + t.Kind().String()}
	}
}

// renderProtobuf returns one line for each field of a protobuf message and of the messages in it. ancestors are the enclosing messages,
// because a message may contain itself.
func renderProtobuf(path string, message protoreflect.MessageDescriptor, ancestors []protoreflect.MessageDescriptor) (lines []string) {
	for i := 0; i < message.Fields().Len() && !slices.Contains(ancestors, message); i++ {
		f := message.Fields().Get(i)
		fieldPath := fmt.Sprintf("%s.%s", path, f.Name())
		lines = append(lines, fmt.Sprintf("%s: protobuf field %d, %v %v", fieldPath, f.Number(), f.Cardinality(), f.Kind()))
		if f.Message() != nil {
			lines = append(lines, renderProtobuf(fieldPath, f.Message(), append(slices.Clip(ancestors), message))...)
		}
	}
	return lines
}

// mapKeyKind returns how map keys of type t are encoded. For string keys it returns "".
func mapKeyKind(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return ""
	case zero.CanInt(), zero.CanUint():
		return t.Kind().String()
	default:
		return "text"
	}
}
