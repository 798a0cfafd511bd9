package modules_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/contract"
	"holon/transport/events"
)

// ring is an event about a bell, which the tests publish with a timer.
type ring struct {
	Bell string `json:"bell"`
	N    int64  `json:"n"`
}

var (
	rang           = contract.Topic[ring]{Name: "bell.rang", Schema: 1, Key: func(r ring) string { return r.Bell }, Version: func(r ring) int64 { return r.N }}
	faded          = contract.Topic[ring]{Name: "bell.faded", Schema: 1, Key: func(r ring) string { return r.Bell }, Version: func(r ring) int64 { return r.N }}
	ringSubscriber = contract.Subscriber{Name: "bell.ears", Topics: []contract.AnyTopic{rang, faded}}
)

// tower is a module that rings bells at set times, and records the events that it receives.
type tower struct {
	sql    *moduledb.Queries[sqlconn.DBTX]
	outbox *events.Outbox

	mu       sync.Mutex
	received []ring
	at       []time.Time
}

func (w *tower) module() modules.Module {
	return modules.New(contract.Contract{Module: "bell", Major: 1, Topics: []contract.AnyTopic{rang, faded}},
		modules.About("bells"),
		modules.Database(fstest.MapFS{"00001_bell.sql": {Data: []byte("-- +goose Up\nCREATE TABLE bells (id text PRIMARY KEY);\n")}}),
		modules.Subscribe(ringSubscriber, modules.On(rang, w.receive), modules.On(faded, w.receive)),
		fx.Invoke(func(d *moduledb.DB, o *events.Outbox) {
			w.outbox = o
			w.sql = moduledb.Bind(d, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
		}))
}

func (w *tower) receive(_ context.Context, r ring) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.received = append(w.received, r)
	w.at = append(w.at, time.Now())
	return nil
}

func (w *tower) all() []ring {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]ring{}, w.received...)
}

// write runs fn in a transaction of the module.
func (w *tower) write(t *testing.T, fn func(context.Context) error) error {
	t.Helper()
	return w.sql.Write(t.Context(), func(ctx context.Context, _ sqlconn.DBTX) error { return fn(ctx) })
}

func (w *tower) publishAfter(t *testing.T, in time.Duration, r ring) {
	t.Helper()
	require.NoError(t, w.write(t, func(ctx context.Context) error { return w.outbox.PublishAt(ctx, time.Now().Add(in), rang.Fact(r)) }))
}

// awaitReceived waits until n events have been received, and returns them.
func (w *tower) awaitReceived(t *testing.T, n int) []ring {
	t.Helper()
	// The limit is short, because the outbox looks for due timers after a minute anyway.
	require.Eventually(t, func() bool { return len(w.all()) >= n }, 30*time.Second, time.Millisecond)
	return w.all()
}

func TestTimers(t *testing.T) {
	t.Parallel()
	w := &tower{}
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{w.module()})

	w.publishAfter(t, time.Hour, ring{"big", 1})
	w.publishAfter(t, -time.Hour, ring{"late", 2})
	require.Equal(t, []ring{{"late", 2}}, w.awaitReceived(t, 1), "what is past is at once")
	w.publishAfter(t, 40*time.Millisecond, ring{"small", 3})
	require.Equal(t, ring{"small", 3}, w.awaitReceived(t, 2)[1])

	w.publishAfter(t, time.Millisecond, ring{"big", 4}) // moved
	require.Equal(t, ring{"big", 4}, w.awaitReceived(t, 3)[2])

	w.publishAfter(t, time.Hour, ring{"never", 5})
	cancel := func(want bool) {
		require.NoError(t, w.write(t, func(ctx context.Context) error {
			was, err := w.outbox.Cancel(ctx, rang, "never")
			require.Equal(t, want, was)
			return err
		}))
	}
	cancel(true)
	cancel(false)
	undone := fmt.Errorf("undone")
	require.ErrorIs(t, w.write(t, func(ctx context.Context) error {
		require.NoError(t, w.outbox.PublishAt(ctx, time.Now(), rang.Fact(ring{"undone", 6})))
		return undone
	}), undone)
	w.publishAfter(t, 0, ring{"last", 7})
	require.Equal(t, ring{"last", 7}, w.awaitReceived(t, 4)[3])
	n.AwaitEvents(t)
	require.Len(t, w.all(), 4, "each once, and nothing of what was undone or cancelled")

	require.ErrorContains(t, w.outbox.PublishAt(t.Context(), time.Now(), rang.Fact(ring{"x", 1})), "not inside a transaction")
}

// TestTimersSurviveRestarts sets timers, one of which is due while nothing runs.
func TestTimersSurviveRestarts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	before := &tower{}
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{before.module()}, modulestest.Dir(dir))
	before.publishAfter(t, 300*time.Millisecond, ring{"a", 1})
	before.publishAfter(t, 350*time.Millisecond, ring{"b", 1})
	n.Stop()
	received := len(before.all())
	after := &tower{}
	modulestest.Start(t, modulestest.InProcess, []modules.Module{after.module()}, modulestest.Dir(dir))
	after.awaitReceived(t, 2-received)
}
