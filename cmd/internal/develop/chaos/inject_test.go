// These tests of package inject are here because each package with tests costs a link.

package chaos_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/chaos/inject"
	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

type sale struct {
	Key     string
	Version int64
}

var (
	sell = contract.Method[sale, struct{}]{Name: "till.sell", Callers: []contract.Caller{contract.Gateway}}
	read = contract.Method[struct{}, struct{}]{Name: "till.read", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}
	sold = contract.Topic[sale]{Name: "till.sold", Schema: 1, Key: func(s sale) string { return s.Key }, Version: func(s sale) int64 { return s.Version }}

	books = contract.Subscriber{Name: "till.books", Topics: []contract.AnyTopic{sold}}
	mails = contract.Subscriber{Name: "till.mails", Topics: []contract.AnyTopic{sold}}
)

type client struct {
	sell func(context.Context, sale) (struct{}, error)
	read func(context.Context, struct{}) (struct{}, error)
}

// till is a module that records which of its handlers ran.
type till struct {
	mu      sync.Mutex
	ran     map[string][]sale
	wasRead atomic.Bool
}

func (l *till) recorder(name string) func(context.Context, sale) error {
	return func(_ context.Context, s sale) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.ran[name] = append(l.ran[name], s)
		return nil
	}
}

func (l *till) module() modules.Module {
	return modules.New(contract.Contract{Module: "till", Major: 1, Methods: []contract.Described{sell, read}, Topics: []contract.AnyTopic{sold}},
		modules.Database(nil),
		modules.Subscribe(books, modules.Job(sold, l.recorder(books.Name)), modules.On(sold, l.recorder("handler"))),
		modules.Subscribe(mails, modules.Job(sold, l.recorder(mails.Name)), modules.On(sold, l.recorder("handler"))),
		modules.Serve(func(link rpc.Link) client { return client{rpc.Bind(link, sell), rpc.Bind(link, read)} }, func(db *storage.DB, outbox *events.Outbox) []rpc.Handler {
			return []rpc.Handler{
				rpc.Handle(read, func(ctx context.Context, none struct{}) (struct{}, error) {
					callctx.JournalOf(ctx).AddCall(time.Now(), callctx.Call{Method: "stock.count"})
					err := l.recorder(read.Name)(ctx, sale{})
					if l.wasRead.Swap(true) { // as a delete does, which is idempotent all the same
						err = status.New(status.NotFound, "", "it is gone")
					}
					return none, err
				}),
				rpc.Handle(sell, func(ctx context.Context, s sale) (struct{}, error) {
					return struct{}{}, storage.Transact(ctx, storage.SQL(db), func(ctx context.Context) error { return outbox.Publish(ctx, sold.Fact(s)) })
				}),
			}
		}))
}

// chaosTest publishes the sales and calls the idempotent method once, under the faults. It returns what has run, by subscriber or method.
func chaosTest(t *testing.T, sales []sale, faults ...string) map[string][]sale {
	t.Helper()
	l := &till{ran: make(map[string][]sale)}
	_, value, _ := strings.Cut(inject.FormatFaultsFlag(1, faults), "=")
	all, err := inject.WrapModulesWithFaults(kernel.OpenAll(l.module()), value)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{modules.Module(kernel.Seal(all[0]))})
		c := modulestest.Client[client](n, "till", contract.Gateway)
		for _, s := range sales {
			_, err = c.sell(t.Context(), s)
			require.NoError(t, err)
			synctest.Wait() // an event that is not delayed has been handled
		}
		ctx, journal := callctx.WithJournal(t.Context(), time.Now())
		journal.Measure()
		_, err = c.read(ctx, struct{}{})
		require.NoError(t, err)
		require.Equal(t, 2, journal.End().Count(), "the meter sees the call and the one inside it, each once")
		n.AwaitEvents(t)
	})
	return l.ran
}

func TestRepeatActsOnItsTargetsOnly(t *testing.T) {
	t.Parallel()
	all := []modules.Module{new(till).module()}
	require.Equal(t, []string{books.Name, mails.Name}, inject.FaultTargets(kernel.OpenAll(all...), inject.Reorder))
	targets := inject.FaultTargets(kernel.OpenAll(all...), inject.Repeat)
	require.Equal(t, []string{books.Name, mails.Name, read.Name}, targets)
	for fault, want := range map[string][]int{
		"repeat": {2, 2, 2}, "repeat:till": {2, 2, 2}, "repeat:till.mails": {1, 2, 1}, "repeat:till.read": {1, 1, 2}, "repeat:other": {1, 1, 1},
	} {
		ran := chaosTest(t, []sale{{"a", 1}}, fault)
		for i, target := range targets {
			require.Len(t, ran[target], want[i], "%s under %s", target, fault)
		}
	}
}

func TestReorderKeepsTheOrderOfEachKey(t *testing.T) {
	t.Parallel()
	var sales []sale
	for i := range 16 {
		sales = append(sales, sale{strconv.Itoa(i / 2), int64(1 + i%2)})
	}
	all := chaosTest(t, sales, "reorder:till.books")
	ran := all[books.Name]
	require.Equal(t, sales, all[mails.Name])
	require.NotEqual(t, sales, ran)
	require.ElementsMatch(t, sales, ran)
	for i, s := range ran {
		require.True(t, s.Version == 1 || slices.Contains(ran[:i], sale{s.Key, 1}), "%v", ran)
	}
}
