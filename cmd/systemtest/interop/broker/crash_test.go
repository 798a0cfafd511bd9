package broker_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestDeliverySurvivesKills kills every node and every broker twice with SIGKILL, while events flow in both directions. No event may
// be lost or reordered within its key, and no incoming event may be applied twice. The webhook and EventBridge servers run in this
// process, so their connections are cut instead.
func TestDeliverySurvivesKills(t *testing.T) {
	testenv.LongProof(t)
	s := startBrokerFixture(t, "", false)
	out, in := map[*brokerLink]*load{}, map[*brokerLink]*load{}
	var all loads
	for _, l := range s.links {
		out[l] = l.startOutletLoad(t)
		all = append(all, out[l])
		if l.source != nil {
			in[l] = l.startInletLoad(t)
			all = append(all, in[l])
		}
	}

	for range 2 {
		all.awaitProgress(t)
		for _, c := range s.clusters {
			for _, n := range c.nodes {
				n.process.Kill()
				c.startNode(t, n)
			}
		}
		all.awaitProgress(t)
		for _, b := range s.servers {
			b.kill(t)
		}
		all.setPaused(true) // on a busy machine, RabbitMQ takes minutes to start
		t.Run("revive", func(t *testing.T) { runConcurrently(t, s.servers, func(t *testing.T, b brokerServer) { b.restart(t) }) })
		all.setPaused(false)
	}
	all.awaitProgress(t)
	for _, l := range all {
		l.stop()
	}

	s.eachLink(t, func(t *testing.T, l *brokerLink) {
		sent := out[l].awaitConfirmed(t)
		l.awaitNoOpenDeliveries(t)
		t.Logf("%s out: %d events, %d repeats", t.Name(), sent.count(), l.awaitArrival(t, "", sent))
		if l.source != nil {
			sent = in[l].awaitConfirmed(t)
			l.awaitEffects(t, l.kind+"/", sent)
			t.Logf("%s in: %d messages and as many effects, %d sent again", t.Name(), sent.count(), in[l].resent)
		}
	})
}

// loadInterval is the time between two batches. It gives 120 events a second for each of the 14 loads. Two busy cores cannot keep up
// with much more.
const loadInterval = 100 * time.Millisecond

// load sends batches of events continuously. It retries each batch until it is confirmed, like a client whose request may have been
// lost.
type load struct {
	name, prefix string
	send         func(ctx context.Context, id string, changes []change) error
	// countArrived returns how many events have reached their destination.
	countArrived func() int

	stop   func()
	paused atomic.Bool
	// generated counts all events, including those that are not confirmed yet.
	generated atomic.Int64
	// Read sent and resent only after done is closed.
	done   chan struct{}
	sent   history
	resent int
}

func (l *brokerLink) startOutletLoad(t *testing.T) *load {
	return startLoad(t, &load{
		name: l.outlet, prefix: "out/",
		send: func(ctx context.Context, id string, changes []change) error {
			return l.postPublishRequest(ctx, publishRequest{ID: id, Topic: l.topic, Changes: changes})
		},
		countArrived: func() int {
			ids := map[string]bool{}
			for _, e := range l.target.received(t) {
				ids[e.ID()] = true
			}
			return len(ids)
		},
	})
}

func (l *brokerLink) startInletLoad(t *testing.T) *load {
	return startLoad(t, &load{
		name: "inlet " + l.kind, prefix: l.kind + "/",
		send: func(ctx context.Context, _ string, changes []change) error {
			return l.source.send(ctx, cloudEvents(changes))
		},
		countArrived: func() int {
			n, _ := l.countEffects(t.Context(), "till", l.kind+"/") // 0 while the gateway sheds load
			return n
		},
	})
}

func startLoad(t *testing.T, l *load) *load {
	stopped := make(chan struct{})
	l.stop, l.done, l.sent = sync.OnceFunc(func() { close(stopped) }), make(chan struct{}), history{}
	t.Cleanup(func() {
		l.stop()
		<-l.done
	})
	go func() {
		defer close(l.done)
		keys, tick := numberedKeys(l.prefix, 24), time.NewTicker(loadInterval)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-stopped:
				return
			case <-tick.C:
			}
			if l.paused.Load() {
				continue
			}
			id, changes := uuid.New().String(), l.sent.nextN(3, keys[i%6*4:][:4]...)
			l.generated.Add(int64(len(changes)))
			for try := 0; l.send(t.Context(), id, changes) != nil && t.Context().Err() == nil; try++ {
				if try == 0 {
					l.resent += len(changes)
				}
				<-tick.C
			}
		}
	}()
	return l
}

// awaitConfirmed waits until the last batch of a stopped load is confirmed, and returns everything that was sent.
func (l *load) awaitConfirmed(t *testing.T) history {
	t.Helper()
	select {
	case <-l.done:
	case <-time.After(awaitTimeout):
		require.FailNow(t, "the last batch was never confirmed", l.name)
	}
	return l.sent
}

type loads []*load

func (all loads) setPaused(paused bool) {
	for _, l := range all {
		l.paused.Store(paused)
	}
}

// awaitProgress waits until more events of each load have arrived than were generated before the call. This ensures that each kill
// interrupts active traffic.
func (all loads) awaitProgress(t *testing.T) {
	t.Helper()
	made := make([]int, len(all))
	for i, l := range all {
		made[i] = int(l.generated.Load())
	}
	for i, l := range all {
		await(t, "new events through "+l.name, func() error {
			n := l.countArrived()
			return errorUnless(n > made[i], "%d have arrived, and %d were made before", n, made[i])
		})
	}
}
