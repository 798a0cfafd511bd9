package move

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	module = "order"
	// gossipDelay is how long a node that has started is unknown to others.
	gossipDelay = 300 * time.Millisecond
)

// testCluster simulates nodes with real stores and journals, on a network that can lose any message. It runs on synctest's clock. The
// module gets a write before every message and at every step. Each start of the module checks that it has all writes, and that no
// other node runs it.
type testCluster struct {
	// accepted are the losses that each move accepts.
	accepted admin.AcceptedLosses

	t *testing.T
	// hasFiles is true if the module has an SQLite store.
	hasFiles bool

	mu    sync.Mutex
	nodes map[string]*testNode
	// steps lists the logged steps, such as "a:begin". Each of the hooks runs once, at its step.
	steps []string
	hooks map[string]func()
	// sent lists all messages that sources have tried to send. deliveryFunc decides whether a message is lost; nil delivers all.
	sent         []sentMessage
	deliveryFunc func(admin.MoveMessage) deliveryResult
	networkCut   bool
	ids          int

	// modulesMu guards the state of the nodes' modules, and rowsWritten.
	modulesMu   sync.Mutex
	rowsWritten int
}

type sentMessage struct {
	from, to string
	admin.MoveMessage
}

type deliveryResult int

const (
	delivered deliveryResult = iota
	lost
	replyLost
)

// withCluster runs a test in a cluster where node a runs the module, and node b is empty.
func withCluster(t *testing.T, files bool, test func(*testing.T, *testCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tc := &testCluster{t: t, hasFiles: files, nodes: make(map[string]*testNode), hooks: make(map[string]func())}
		defer func() {
			for _, n := range tc.all() {
				n.stop()
			}
		}()
		tc.boot("a", t.TempDir())
		tc.boot("b", t.TempDir())
		test(t, tc)
	})
}

func (tc *testCluster) node(name string) *testNode {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	return tc.nodes[name]
}

func (tc *testCluster) all() (nodes []*testNode) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	for _, n := range tc.nodes {
		nodes = append(nodes, n)
	}
	return nodes
}

func (tc *testCluster) onStep(step string, hook func()) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.hooks[step] = hook
}

func (tc *testCluster) setNetworkCut(cut bool) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.networkCut = cut
}

func (tc *testCluster) setDelivery(f func(admin.MoveMessage) deliveryResult) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.deliveryFunc = f
}

func (tc *testCluster) logged(step string) bool {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	return slices.Contains(tc.steps, step)
}

// stepLog is a log handler that records a node's steps and runs their hooks.
type stepLog struct {
	slog.Handler
	n *testNode
}

func (l stepLog) Enabled(context.Context, slog.Level) bool { return true }
func (l stepLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l stepLog) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if tc := l.n.cluster; a.Key == "step" && !l.n.dead.Load() {
			step := l.n.name + ":" + a.Value.String()
			tc.write(1)
			tc.mu.Lock()
			hook := tc.hooks[step]
			delete(tc.hooks, step)
			tc.steps = append(tc.steps, step)
			tc.mu.Unlock()
			if hook != nil {
				hook()
			}
		}
	}
	return nil
}

// reachableNode returns the node named to, or nil if a call cannot reach it.
func (tc *testCluster) reachableNode(from *testNode, to string) *testNode {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	if n := tc.nodes[to]; n != nil && !tc.networkCut && !n.dead.Load() && !from.dead.Load() {
		return n
	}
	return nil
}

// noReply waits and returns the error that a caller gets when a call or its reply is lost.
func noReply(ctx context.Context) error {
	<-ctx.Done()
	return status.From(ctx.Err())
}

func peerOf(name string) *trust.Peer {
	return &trust.Peer{Subject: trust.Subject{Node: name, Modules: []string{module}}}
}

func (tc *testCluster) peers(from *testNode) admin.MovePeerClient {
	return admin.MovePeerClient{
		Send: func(ctx context.Context, to string, m admin.MoveMessage) (admin.MoveAck, error) {
			m.PageNumbers, m.Data = slices.Clone(m.PageNumbers), slices.Clone(m.Data)
			tc.mu.Lock()
			tc.sent = append(tc.sent, sentMessage{from.name, to, m})
			decide, f := tc.deliveryFunc, delivered
			tc.mu.Unlock()
			if decide != nil {
				f = decide(m)
			}
			n := tc.reachableNode(from, to)
			if n == nil || f == lost || ctx.Err() != nil {
				return admin.MoveAck{}, noReply(ctx)
			}
			tc.write(1)
			ack, err := n.target.ReceiveMessage(ctx, peerOf(from.name), m)
			if tc.reachableNode(from, to) != n || f == replyLost {
				return admin.MoveAck{}, noReply(ctx)
			}
			return ack, asRemoteError(err)
		},
		Query: func(ctx context.Context, to string, q admin.MoveOutcomeRequest) (admin.MoveOutcomeReply, error) {
			n := tc.reachableNode(from, to)
			if n == nil {
				return admin.MoveOutcomeReply{}, noReply(ctx)
			}
			if time.Since(n.booted) < gossipDelay {
				return admin.MoveOutcomeReply{}, status.New(status.NotFound, "no_such_node", "unknown node")
			}
			reply, err := n.source.ReportMoveOutcome(ctx, q)
			return reply, asRemoteError(err)
		},
	}
}

func asRemoteError(err error) error {
	if err == nil {
		return nil
	}
	return status.From(err).WithoutCause()
}

// expect gets the source's offer and the target's plan, as the node that receives holon move does.
func (tc *testCluster) expect(from, to string, dryRun bool) (admin.MovePlan, error) {
	offer, err := tc.node(from).source.DescribeModuleForMove(tc.t.Context(), admin.MoveRequest{Module: module, To: to})
	if err != nil {
		return admin.MovePlan{}, err
	}
	e := admin.PrepareMoveRequest{Offer: offer, Accept: tc.accepted}
	if !dryRun {
		tc.ids++
		e.ID = fmt.Sprint("move-", tc.ids)
	}
	return tc.node(to).target.PrepareMove(tc.t.Context(), e)
}

// move begins a move, and returns its status on the source a minute later.
func (tc *testCluster) move(from, to string) admin.Move {
	tc.t.Helper()
	plan, err := tc.expect(from, to, false)
	require.NoError(tc.t, err)
	_, err = tc.node(from).source.BeginMove(tc.t.Context(), plan)
	require.NoError(tc.t, err)
	return tc.statusAfterTimeouts(from)
}

// statusAfterTimeouts waits until all timeouts have passed, and returns the status of a node's latest move.
func (tc *testCluster) statusAfterTimeouts(name string) admin.Move {
	<-time.After(time.Minute)
	synctest.Wait()
	return append(tc.node(name).params.Tracker.All(), admin.Move{})[0]
}

// crash makes a node crash at a step. It copies the data dir at that moment, and restart boots the node from the copy.
func (tc *testCluster) crash(step string) (restart func()) {
	n, dir := tc.node(step[:1]), tc.t.TempDir()
	tc.onStep(step, func() {
		tc.modulesMu.Lock()
		defer tc.modulesMu.Unlock()
		n.dead.Store(true)
		if err := os.CopyFS(dir, os.DirFS(n.dir)); err != nil {
			tc.t.Error(err)
		}
	})
	return func() {
		tc.t.Helper()
		require.True(tc.t, n.dead.Load(), "step %s was not reached", step)
		n.stop()
		tc.boot(n.name, dir)
	}
}

// requireOnlyHome checks that only home runs the module, and that no node has anything left of a move.
func (tc *testCluster) requireOnlyHome(home string) {
	tc.t.Helper()
	tc.statusAfterTimeouts(home)
	for _, n := range tc.all() {
		if n.dead.Load() {
			continue
		}
		placed, running := n.State(module)
		require.Equal(tc.t, [2]bool{n.name == home, n.name == home}, [2]bool{placed, running}, "node %s after %v", n.name, tc.steps)
		require.Equal(tc.t, placed, n.prepared, "node %s", n.name)
		require.Empty(tc.t, n.params.Tracker.Unfinished(), "node %s", n.name)
		records, err := n.params.Journal.Records()
		require.NoError(tc.t, err)
		require.Empty(tc.t, records.Unfinished(), "node %s", n.name)
		require.NoFileExists(tc.t, filepath.Join(n.dir, "incoming", module+".db"))
		release, err := n.params.ReserveModule(module, "testing")
		require.NoError(tc.t, err)
		release()
	}
}
