package modules_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

// runnerLog records the starts and stops of runners, in order. It needs no lock, because a Host starts and stops them one at a
// time.
type runnerLog struct{ entries []string }

// runner records its start and its stop, and can be made to fail at the start.
type runner struct {
	name  string
	d     *runnerLog
	fault error
}

func (r *runner) Start(context.Context) error {
	r.d.entries = append(r.d.entries, "start "+r.name)
	return r.fault
}

func (r *runner) Stop() { r.d.entries = append(r.d.entries, "stop "+r.name) }

// toyWithRunner returns a toy module with a runner.
func toyWithRunner(d *runnerLog, name string, fault error) modules.Module {
	return toy(name, []contract.Caller{"node"}, modules.Run(func() modules.Runner { return &runner{name, d, fault} }))
}

// states returns the states in the table, by module.
func states(b *kernel.StatusTable) map[string]kernel.State {
	out := make(map[string]kernel.State)
	for _, s := range b.All() {
		out[s.Module] = s.State
	}
	return out
}

func TestHostStartsAndStops(t *testing.T) {
	t.Parallel()
	d := &runnerLog{}
	var b *kernel.StatusTable
	var dispatcher *dispatch.Dispatcher
	h := buildHost(t, t.TempDir(), []modules.Module{toyWithRunner(d, "c", nil), toyWithRunner(d, "a", nil), toy("b", nil)}, &b, &dispatcher)
	ask := rpc.Bind(dispatcher.For("node"), method("a", "node"))

	_, err := ask(t.Context(), ping{})
	modulestest.Refused(t, err, status.Unavailable, "module_unavailable")
	require.ErrorContains(t, h.Check(t.Context())["a"], "starting")

	require.NoError(t, h.Start(t.Context()))
	require.Equal(t, []string{"start a", "start c"}, d.entries, "by name, whatever order they were declared in")
	require.Equal(t, map[string]kernel.State{"a": kernel.Ready, "b": kernel.Ready, "c": kernel.Ready}, states(b))
	require.Empty(t, h.Check(t.Context()))
	_, err = ask(t.Context(), ping{})
	require.NoError(t, err)

	require.NoError(t, h.Shutdown(t.Context()))
	require.NoError(t, h.Shutdown(t.Context()))
	require.Equal(t, []string{"start a", "start c", "stop c", "stop a"}, d.entries, "each once, the last first")
	require.Equal(t, map[string]kernel.State{"a": kernel.Stopping, "b": kernel.Stopping, "c": kernel.Stopping}, states(b))
	require.Len(t, h.Check(t.Context()), 3)
	_, err = ask(t.Context(), ping{})
	modulestest.Refused(t, err, status.Unavailable, "module_unavailable")
}

func TestRunnerThatFailsToStart(t *testing.T) {
	t.Parallel()
	d, fault := &runnerLog{}, errors.New("no luck")
	var b *kernel.StatusTable
	var dispatcher *dispatch.Dispatcher
	h := buildHost(t, t.TempDir(),
		[]modules.Module{toyWithRunner(d, "a", nil), toyWithRunner(d, "b", nil), toyWithRunner(d, "c", fault), toyWithRunner(d, "d", nil)}, &b, &dispatcher)
	err := h.Start(t.Context())
	require.ErrorIs(t, err, fault)
	require.ErrorContains(t, err, "module c")
	require.Equal(t, []string{"start a", "start b", "start c", "stop b", "stop a"}, d.entries,
		"what was started is stopped; what failed has left nothing behind")
	require.NotContains(t, states(b), kernel.Ready)
	for _, s := range b.All() {
		require.Equal(t, kernel.Stopping, s.State)
	}
	_, err = rpc.Bind(dispatcher.For("node"), method("a", "node"))(t.Context(), ping{})
	modulestest.Refused(t, err, status.Unavailable, "module_unavailable")
	require.NoError(t, h.Shutdown(t.Context()))
	require.Len(t, d.entries, 5)
}
