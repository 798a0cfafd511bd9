package eventlog_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// openOnPostgres opens a modulePair with the named modules on PostgreSQL, and any other on SQLite.
func openOnPostgres(t *testing.T, names ...string) *modulePair {
	t.Helper()
	place := func(name string) module {
		if !slices.Contains(names, name) {
			return newModule(t, name, t.TempDir())
		}
		p := postgresParams(t, name)
		p.Dir = t.TempDir()
		return moduleWith(t, p)
	}
	return openModules(t, place("order"), place("billing"))
}

// snapshot copies a module's tables on PostgreSQL. It returns a function that restores them atomically, while the node runs.
func (m module) snapshot(t *testing.T) (restore func()) {
	t.Helper()
	tables := []string{"parts", "events", "deliveries", "inbox"}
	if m.count(t, t.Context(), "SELECT count(to_regclass('holon_checkpoints'))") > 0 {
		tables = append(tables, "holon_checkpoints")
	}
	each := func(statements ...string) {
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
			for _, s := range statements {
				for _, table := range tables {
					if err := m.exec(ctx, fmt.Sprintf(s, table)); err != nil {
						return err
					}
				}
			}
			return nil
		}))
	}
	each("CREATE TABLE kept_%[1]s AS TABLE %[1]s")
	last := m.count(t, t.Context(), "SELECT last_value FROM delivery_ids")
	return func() {
		require.NoError(t, m.exec(t.Context(), "SELECT setval('delivery_ids', $1)", last))
		each("TRUNCATE %s", "INSERT INTO %[1]s TABLE kept_%[1]s")
	}
}

// TestPostgresIsRestored restores one module's data while both modules run, and publishes new events before the restore is detected.
func TestPostgresIsRestored(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for name, c := range map[string]struct {
		back     string
		onServer []string
	}{
		"the publisher":                 {"order", []string{"order", "billing"}},
		"the subscriber":                {"billing", []string{"order", "billing"}},
		"the publisher, beside a file":  {"order", []string{"order"}},
		"the subscriber, beside a file": {"billing", []string{"billing"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := openOnPostgres(t, c.onServer...)
			defer f.close(t)
			f.startConsumer(t)
			f.startOutbox(t, f.publisher())
			f.change(t, 1, "a", "b")
			restore := map[string]module{"order": f.order, "billing": f.billing}[c.back].snapshot(t)
			many := make([]string, 600) // more than are compared at once
			for i := range many {
				many[i] = fmt.Sprint("key-", i)
			}
			f.change(t, 5, append(many, "b")...)
			restore()
			f.change(t, 1, "new")
			require.Len(t, f.billing.parts(t), map[string]int{"order": 3, "billing": 603}[c.back])
		})
	}
}

// TestLostEventWithEarlierID loses an event of a node whose clock is behind: its id is below that of the last event that the log keeps.
func TestLostEventWithEarlierID(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	f := openOnPostgres(t, "order")
	defer f.close(t)
	eventlog.SetClock(f.order.Log, func() time.Time { return time.Now().Add(-20 * time.Second) })
	f.startConsumer(t)
	f.startOutbox(t, f.publisher())
	require.NoError(t, f.order.exec(t.Context(), `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
		VALUES ($1, 'order.other', '', 0, 0, 0, '', '', '', '')`, eventlog.MinIDAt(time.Now())))
	restore := f.order.snapshot(t)
	f.change(t, 1, "lost")
	restore()
	f.awaitAgreement(t)
	require.Empty(t, f.billing.parts(t))
}

// TestDeliveryIDsAreReused restores PostgreSQL while a delivery is in flight. Its outcome must not apply to another delivery that gets
// the same id. It must not apply to the restored delivery either, because the restore may have undone the effect.
func TestDeliveryIDsAreReused(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	f := openOnPostgres(t, "order")
	defer f.close(t)
	f.startConsumer(t)
	arrived, release := make(chan string, 100), make(chan struct{})
	answer := sync.OnceFunc(func() { close(release) })
	defer answer()
	f.startOutbox(t, publishOnly{publisherFunc(func(messages ...*message.Message) error {
		for _, m := range messages {
			arrived <- m.Metadata["subject"]
		}
		<-release
		return nil
	})})
	f.publish(t, 1, "kept")
	require.Equal(t, "kept", <-arrived)
	restore := f.order.snapshot(t)
	f.publish(t, 1, "lost")
	require.Equal(t, "lost", <-arrived)
	restore()
	f.publish(t, 1, "new")
	answer()
	require.Eventually(t, func() bool { return len(f.order.open(t, t.Context())) == 0 }, 20*time.Second, 10*time.Millisecond)
	require.Empty(t, f.order.list(t, t.Context(), model.Filter{State: model.Parked}))
	again := map[string]bool{}
	for len(arrived) > 0 {
		again[<-arrived] = true
	}
	require.Equal(t, map[string]bool{"kept": true, "new": true}, again)
}

// TestHalfLoadedLogHasNoEpoch puts the table of events into the state that it has while pg_restore loads rows. A comparison at that
// time would find all events missing.
func TestHalfLoadedLogHasNoEpoch(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := startRelay(t, postgresParams(t, "order"), newSubscriberSide())
	before, err := r.Epoch(t.Context())
	require.NoError(t, err)
	require.NoError(t, r.exec(t.Context(), "ALTER TABLE events DROP CONSTRAINT events_pkey"))
	_, err = r.Epoch(t.Context())
	require.ErrorContains(t, err, "events_pkey")
	require.NoError(t, r.exec(t.Context(), "ALTER TABLE events ADD PRIMARY KEY (id)"))
	after, err := r.Epoch(t.Context())
	require.NoError(t, err)
	require.NotEqual(t, before, after)
}
