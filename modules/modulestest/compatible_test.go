package modulestest

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/transport/contract"
)

// errorRecorder is a test that collects its errors instead of failing.
type errorRecorder struct {
	testing.TB
	errors string
}

func (r *errorRecorder) Errorf(format string, args ...any) { r.errors += fmt.Sprintf(format, args...) }
func (r *errorRecorder) Failed() bool                      { return r.errors != "" }

func TestCompatible(t *testing.T) { //nolint:paralleltest // it changes the working directory
	t.Chdir(t.TempDir())
	errorsOf := func(topic contract.AnyTopic, accept ...string) string {
		r := &errorRecorder{TB: t}
		Compatible(r, []modules.Module{modules.New(contract.Contract{Module: "thing", Major: 1, Topics: []contract.AnyTopic{topic}})}, accept...)
		return r.errors
	}
	first, added := contract.Topic[struct{ ID string }]{Name: "thing.put"}, contract.Topic[struct{ ID, Note string }]{Name: "thing.put"}
	require.Empty(t, errorsOf(first))
	require.Empty(t, errorsOf(added))
	for range 2 { // a failure must not update the file
		require.Contains(t, errorsOf(first), `pass "thing.put:note"`, "the addition is protected too")
	}
	require.Empty(t, errorsOf(first, "thing.put:note"))
	require.Empty(t, errorsOf(first))
	_, err := os.Stat("testdata/declarations.json")
	require.NoError(t, err)
}
