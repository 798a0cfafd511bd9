package dispatch_test

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// The contract of the tests: one method that the gateway and order may call.
type (
	greetRequest struct {
		Name string
		Tags []string `json:"tags"`
	}
	greetReply struct{ Text string }
)

var (
	greet = contract.Method[greetRequest, greetReply]{
		Name: "hello.greet", Callers: []contract.Caller{contract.Gateway, "order"}}
	hello = contract.Contract{Module: "hello", Major: 1, Methods: []contract.Described{greet}}
)

type greetFunc = func(context.Context, greetRequest) (greetReply, error)

// node is a dispatcher with its log and its metrics.
type node struct {
	*dispatch.Dispatcher
	metrics *prometheus.Registry
	log     *logBuffer
	// owner is the node that runs the modules, or nil for this node. place is the metrics' label for calls to them.
	owner *owner
	place string
}

// Register, Serve and Withdraw reach the node that has the modules.
func (n *node) Register(c contract.Contract, handlers ...rpc.Handler) error {
	return n.ownerDispatcher().Register(c, handlers...)
}
func (n *node) Serve(module string)    { n.ownerDispatcher().Serve(module) }
func (n *node) Withdraw(module string) { n.ownerDispatcher().Withdraw(module) }

func (n *node) ownerDispatcher() *dispatch.Dispatcher {
	if n.owner != nil {
		return n.owner.Dispatcher
	}
	return n.Dispatcher
}

// logBuffer collects a log.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (r *logBuffer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buf.Write(p)
}

func newNode(t testing.TB, strict bool) *node {
	t.Helper()
	n := &node{metrics: prometheus.NewRegistry(), log: &logBuffer{}, place: "local"}
	var err error
	n.Dispatcher, err = dispatch.New(dispatch.Params{Strict: strict, Log: slog.New(slog.NewJSONHandler(n.log, nil)), Metrics: n.metrics})
	require.NoError(t, err)
	return n
}

// eachMode runs a test three times on a new node: with local, strict and remote calls.
func eachMode(t *testing.T, test func(*testing.T, *node)) {
	t.Helper()
	eachLocal(t, test)
	t.Run("wire", func(t *testing.T) {
		t.Parallel()
		test(t, newPair(t))
	})
}

// eachLocal is like eachMode, without the remote mode.
func eachLocal(t *testing.T, test func(*testing.T, *node)) {
	t.Helper()
	for name, strict := range map[string]bool{"in-process": false, "strict": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newNode(t, strict))
		})
	}
}

// serveGreet registers fn as the handler of greet, and returns the function with which the gateway calls it.
func (n *node) serveGreet(t testing.TB, fn greetFunc) greetFunc {
	t.Helper()
	require.NoError(t, n.Register(hello, rpc.Handle(greet, fn)))
	n.Serve("hello")
	return rpc.Bind(n.For(contract.Gateway), greet)
}

// logLines returns the lines of the log.
func (n *node) logLines(t testing.TB) []map[string]any {
	t.Helper()
	var out []map[string]any
	if n.owner != nil {
		out = n.owner.logLines(t)
	}
	n.log.mu.Lock()
	defer n.log.mu.Unlock()
	for d := json.NewDecoder(bytes.NewReader(n.log.buf.Bytes())); d.More(); {
		var line map[string]any
		require.NoError(t, d.Decode(&line))
		out = append(out, line)
	}
	return out
}

// metricValue returns a metric's value, the number of observations for a histogram, and 0 where there is no such series.
func (n *node) metricValue(t testing.TB, name string, labels map[string]string) int {
	t.Helper()
	here := 0
	if n.owner != nil {
		here = n.owner.metricValue(t, name, labels)
	}
	families, err := n.metrics.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			got := make(map[string]string)
			for _, pair := range m.GetLabel() {
				got[pair.GetName()] = pair.GetValue()
			}
			if f.GetName() == name && maps.Equal(got, labels) {
				return here + int(m.GetCounter().GetValue()) + int(m.GetGauge().GetValue()) + int(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return here
}

// failures returns how often the gateway's calls of greet failed with a code. A call that is refused at once counts as local.
func (n *node) failures(t testing.TB, code string) (count int) {
	t.Helper()
	for _, place := range []string{"local", "remote"} {
		count += n.metricValue(t, "holon_call_failures_total", map[string]string{
			"caller": "gateway", "method": "hello.greet", "place": place, "code": code})
	}
	return count
}
