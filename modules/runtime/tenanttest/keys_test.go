package tenanttest_test

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
)

// randomText does not compress, as PostgreSQL would do with a long key in an index.
func randomText(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()[:size]
}

// oddKeys has two modules. Their payloads have only the position of a key in keys.
type oddKeys struct {
	keys    []string
	outbox  *events.Outbox
	runs    *steps.Store
	replies *idempotency.Store

	mu      sync.Mutex
	handled []string
}

type keyNumber struct{ N int }

func (o *oddKeys) keyOf(k keyNumber) string { return o.keys[k.N%len(o.keys)] } // a release check makes up numbers

func (o *oddKeys) topic(name string) contract.Topic[keyNumber] {
	return contract.Topic[keyNumber]{Name: "source." + name, Schema: 1, Key: o.keyOf}
}

func (o *oddKeys) flow() steps.Flow[keyNumber] {
	return steps.Flow[keyNumber]{Name: "source.wait", Key: o.keyOf}
}

func (o *oddKeys) modules() []modules.Module {
	sent, due := o.topic("sent"), o.topic("due")
	record := func(_ *storage.DB, ctx context.Context, k keyNumber) error {
		id, err := tenant.Of(ctx)
		if err != nil {
			return err
		}
		return storage.AfterCommit(ctx, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.handled = append(o.handled, id[:1]+strconv.Itoa(k.N))
		})
	}
	awaitDue := func(_ *storage.DB, r *steps.Run, _ keyNumber) error {
		_, err := steps.Await(r, due, 24*time.Hour)
		return err
	}
	source := modules.New(contract.Contract{Module: "source", Major: 1, Topics: []contract.AnyTopic{sent, due}},
		modules.Tenant(tenant), modules.Database(fstest.MapFS{}), modules.Flow(o.flow(), awaitDue, modules.Signal(due, o.keyOf)),
		fx.Invoke(func(outbox *events.Outbox, runs *steps.Store, replies *idempotency.Store) {
			o.outbox = outbox
			o.runs = runs
			o.replies = replies
		}))
	longest := contract.Subscriber{Name: "sink." + strings.ToLower(randomText(tenancy.MaxNameBytes-len("sink.")))}
	sink := modules.New(contract.Contract{Module: "sink", Major: 1}, modules.Tenant(tenant), modules.Database(fstest.MapFS{}),
		modules.Subscribe(longest, modules.On(sent, record), modules.On(due, record)))
	return []modules.Module{source, sink}
}

// use starts a run with the nth key, and publishes an event now and another later. It reports whether an earlier call has done that.
func (o *oddKeys) use(ctx context.Context, t *testing.T, n int) (isRepeat bool) {
	t.Helper()
	k := keyNumber{n}
	key := o.keyOf(k)
	once := contract.Once{Key: key[max(len(key)-contract.MaxOnceKey, 0):]}
	_, isRepeat, err := idempotency.Do(ctx, o.replies, "source.use"+strconv.Itoa(n), once, func(ctx context.Context) (bool, error) {
		later := time.Now().Add(time.Hour)
		require.NoError(t, o.outbox.PublishAt(ctx, later, o.topic("sent").Fact(k)))
		wasWaiting, err := o.outbox.Cancel(ctx, o.topic("sent"), key)
		require.NoError(t, err)
		require.True(t, wasWaiting)
		require.NoError(t, o.outbox.PublishAt(ctx, later, o.topic("due").Fact(k)))
		require.NoError(t, o.outbox.Publish(ctx, o.topic("sent").Fact(k)))
		return o.flow().Start(ctx, o.runs, k)
	})
	require.NoError(t, err)
	return isRepeat
}

func TestEveryStringIsAKey(t *testing.T) {
	t.Parallel()
	for _, mode := range append(modulestest.Modes(), modulestest.InProcess.OnPostgres()) {
		t.Run(mode.Name, func(t *testing.T) {
			testenv.Slow(t)
			t.Parallel()
			requireEveryStringIsAKey(t, mode)
		})
	}
}

func requireEveryStringIsAKey(t *testing.T, mode modulestest.Mode) {
	t.Helper()
	long := randomText(3000)
	o := &oddKeys{keys: []string{
		"café"[:4], tenancy.ListedKey("café"[:4]), "a\x00b", "a\x00c", "two\nlines", "1001\uFDD0b\uFDD0tenant",
		long[:2048], long[:2656], long, tenancy.ListedKey(long), randomText(1 << 20),
	}}
	n := modulestest.Start(t, mode, o.modules())
	tenants := []string{"a" + randomText(127), "b"}
	var want []string
	for _, id := range tenants {
		for i := range o.keys {
			require.False(t, o.use(as(t, id), t, i))
			want = append(want, id[:1]+strconv.Itoa(i), id[:1]+strconv.Itoa(i))
		}
		require.True(t, o.use(as(t, id), t, 0))
	}
	n.Advance(t, 2*time.Hour)
	require.ElementsMatch(t, want, o.handled)
	for _, key := range o.keys {
		state, err := o.flow().State(as(t, "b"), o.runs, key)
		require.NoError(t, err)
		require.Equal(t, steps.Done, state.Status)
	}
	if mode == modulestest.Wire { // it has several event logs
		return
	}
	for _, key := range []string{"café"[:4], tenancy.ListedKey("café"[:4]), long, tenancy.ListedKey(long)} {
		entries, err := n.Events().List(t.Context(), model.Filter{Topic: "source.sent", Key: key, Tenant: "b", Limit: 10})
		require.NoError(t, err)
		require.Len(t, entries, 1)
	}
}
