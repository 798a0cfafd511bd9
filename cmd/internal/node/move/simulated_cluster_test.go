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
	"holon/transport/status"
	"holon/transport/trust"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	module = "order"
	// gossipTakes is how long a node that has started is unknown to others.
	gossipTakes = 300 * time.Millisecond
)

// world is some nodes with real stores and records, and a network between them that can lose any message. Its time is that of synctest.
// The module gets a write before every message and at every step, and each start checks that it has all of them and no second home.
type world struct {
	t *testing.T
	// files says whether the module has a store.
	files bool

	mu    sync.Mutex
	nodes map[string]*node
	// steps are those that were logged, as "a:begin". hooks run once, at their step.
	steps []string
	hooks map[string]func()
	// sent are all messages that sources have tried to send. fate says what happens to one; nil lets all pass.
	sent []letter
	fate func(admin.MoveMessage) fate
	cut  bool
	ids  int

	// writing guards the nodes' modules, and written.
	writing sync.Mutex
	written int
}

type letter struct {
	from, to string
	admin.MoveMessage
}

type fate int

const (
	delivered fate = iota
	lost
	replyLost
)

// inWorld runs a test with the module on node a, and node b empty.
func inWorld(t *testing.T, files bool, test func(*testing.T, *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, files: files, nodes: make(map[string]*node), hooks: make(map[string]func())}
		defer func() {
			for _, n := range w.all() {
				n.stop()
			}
		}()
		w.boot("a", t.TempDir())
		w.boot("b", t.TempDir())
		test(t, w)
	})
}

func (w *world) node(name string) *node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[name]
}

func (w *world) all() (nodes []*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		nodes = append(nodes, n)
	}
	return nodes
}

func (w *world) at(step string, hook func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hooks[step] = hook
}

func (w *world) setCut(cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = cut
}

func (w *world) setFate(f func(admin.MoveMessage) fate) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fate = f
}

func (w *world) logged(step string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.steps, step)
}

// stepLog turns the log of a node into steps.
type stepLog struct {
	slog.Handler
	n *node
}

func (l stepLog) Enabled(context.Context, slog.Level) bool { return true }
func (l stepLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l stepLog) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if w := l.n.w; a.Key == "step" && !l.n.dead.Load() {
			step := l.n.name + ":" + a.Value.String()
			w.write(1)
			w.mu.Lock()
			hook := w.hooks[step]
			delete(w.hooks, step)
			w.steps = append(w.steps, step)
			w.mu.Unlock()
			if hook != nil {
				hook()
			}
		}
	}
	return nil
}

// reach returns the node of that name, if a call can get there.
func (w *world) reach(from *node, to string) *node {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := w.nodes[to]; n != nil && !w.cut && !n.dead.Load() && !from.dead.Load() {
		return n
	}
	return nil
}

// noReply is what a caller gets of a call or a reply that is lost.
func noReply(ctx context.Context) error {
	<-ctx.Done()
	return status.From(ctx.Err())
}

func peerOf(name string) *trust.Peer {
	return &trust.Peer{Subject: trust.Subject{Node: name, Modules: []string{module}}}
}

func (w *world) peers(from *node) admin.MovePeers {
	return admin.MovePeers{
		Send: func(ctx context.Context, to string, m admin.MoveMessage) (admin.MoveAck, error) {
			m.PageNumbers, m.Data = slices.Clone(m.PageNumbers), slices.Clone(m.Data)
			w.mu.Lock()
			w.sent = append(w.sent, letter{from.name, to, m})
			decide, f := w.fate, delivered
			w.mu.Unlock()
			if decide != nil {
				f = decide(m)
			}
			n := w.reach(from, to)
			if n == nil || f == lost || ctx.Err() != nil {
				return admin.MoveAck{}, noReply(ctx)
			}
			w.write(1)
			ack, err := n.target.Receive(ctx, peerOf(from.name), m)
			if w.reach(from, to) != n || f == replyLost {
				return admin.MoveAck{}, noReply(ctx)
			}
			return ack, reduced(err)
		},
		Query: func(ctx context.Context, to string, q admin.MoveQuery) (admin.MoveQueryReply, error) {
			n := w.reach(from, to)
			if n == nil {
				return admin.MoveQueryReply{}, noReply(ctx)
			}
			if time.Since(n.booted) < gossipTakes {
				return admin.MoveQueryReply{}, status.New(status.NotFound, "no_such_node", "unknown node")
			}
			answer, err := n.source.Answer(ctx, q)
			return answer, reduced(err)
		},
	}
}

func reduced(err error) error {
	if err == nil {
		return nil
	}
	return status.WithoutCause(err)
}

// expect does what the node of a command does, up to the target's plan.
func (w *world) expect(from, to string, dryRun bool) (admin.MovePlan, error) {
	offer, err := w.node(from).source.Offer(w.t.Context(), admin.MoveRequest{Module: module, To: to})
	if err != nil {
		return admin.MovePlan{}, err
	}
	e := admin.MoveExpectation{Offer: offer}
	if !dryRun {
		w.ids++
		e.ID = fmt.Sprint("move-", w.ids)
	}
	return w.node(to).target.Expect(w.t.Context(), e)
}

// move begins a move, and returns it as the source has it a minute later.
func (w *world) move(from, to string) admin.Move {
	w.t.Helper()
	plan, err := w.expect(from, to, false)
	require.NoError(w.t, err)
	_, err = w.node(from).source.Begin(w.t.Context(), plan)
	require.NoError(w.t, err)
	return w.later(from)
}

// later lets all limits run out, and returns the last move of a node.
func (w *world) later(name string) admin.Move {
	<-time.After(time.Minute)
	synctest.Wait()
	return append(w.node(name).p.Journal.All(), admin.Move{})[0]
}

// crash has a node end at a step. Its data dir is copied as it is then, and nothing that the node does afterwards counts.
func (w *world) crash(step string) (restart func()) {
	n, dir := w.node(step[:1]), w.t.TempDir()
	w.at(step, func() {
		w.writing.Lock()
		defer w.writing.Unlock()
		n.dead.Store(true)
		if err := os.CopyFS(dir, os.DirFS(n.dir)); err != nil {
			w.t.Error(err)
		}
	})
	return func() {
		w.t.Helper()
		require.True(w.t, n.dead.Load(), "step %s was not reached", step)
		n.stop()
		w.boot(n.name, dir)
	}
}

// settled checks that only home runs the module, and that no node has anything left of a move.
func (w *world) settled(home string) {
	w.t.Helper()
	w.later(home)
	for _, n := range w.all() {
		if n.dead.Load() {
			continue
		}
		placed, running := n.State(module)
		require.Equal(w.t, [2]bool{n.name == home, n.name == home}, [2]bool{placed, running}, "node %s after %v", n.name, w.steps)
		require.Equal(w.t, placed, n.prepared, "node %s", n.name)
		require.Empty(w.t, n.p.Journal.Unfinished(), "node %s", n.name)
		records, err := n.p.Book.Records()
		require.NoError(w.t, err)
		require.Empty(w.t, records.Unfinished(), "node %s", n.name)
		require.NoFileExists(w.t, filepath.Join(n.dir, "incoming", module+".db"))
		release, err := n.p.Reserve(module, "testing")
		require.NoError(w.t, err)
		release()
	}
}
