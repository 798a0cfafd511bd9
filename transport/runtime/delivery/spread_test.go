package delivery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/testkit/testenv"
)

// instancePool is a set of instances of the subscriber's module, on other nodes than the publisher's.
type instancePool struct {
	h          *fixture
	subscriber contract.Subscriber
	takes      time.Duration

	mu      sync.Mutex
	names   []string
	roads   map[string]*fakeTransport
	workers map[string]*worker
}

// newInstancePool starts the publisher, with no instance of the subscriber yet.
func newInstancePool(t *testing.T, concurrency int, takes time.Duration) *instancePool {
	t.Helper()
	c := &instancePool{h: newFixture(t), takes: takes, roads: make(map[string]*fakeTransport), workers: make(map[string]*worker)}
	c.subscriber = contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}, Timeout: 2 * takes, Concurrency: concurrency}
	c.h.subscribers, c.h.publisher = []contract.Subscriber{c.subscriber, mirror}, bus.NewDirect(bus.NewLocal(), c)
	c.h.build(t)
	c.h.startOutbox(t)
	return c
}

// addInstances starts more instances.
func (c *instancePool) addInstances(t *testing.T, n int) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for range n {
		name, w, local := fmt.Sprint("n", len(c.names)+1), &worker{takes: c.takes}, bus.NewLocal()
		p := c.h.consumerParams()
		p.Source, p.Declared = local, []contract.Subscriber{c.subscriber}
		p.Subscriptions = []delivery.Subscription{delivery.Subscribe(c.subscriber, delivery.OnPrepared(sold, w.prepare, c.h.post))}
		in, err := delivery.NewConsumer(p)
		require.NoError(t, err)
		require.NoError(t, in.Start(t.Context()))
		t.Cleanup(in.Stop)
		c.names, c.roads[name], c.workers[name] = append(c.names, name), &fakeTransport{there: local}, w
	}
}

func (c *instancePool) Instances(string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.names
}

func (c *instancePool) Send(ctx context.Context, instance, subscriber string, batch []byte, onResponse func([]byte) error) error {
	c.mu.Lock()
	r := c.roads[cmp.Or(instance, "n1")]
	c.mu.Unlock()
	if r == nil {
		return errors.New("no such instance")
	}
	return r.Send(ctx, instance, subscriber, batch, onResponse)
}

// runs counts the jobs that all instances have begun.
func (c *instancePool) runs() (n int) {
	for _, w := range c.workers {
		n += w.counts()[0]
	}
	return n
}

// Three instances need a third of the time, and a fourth gets its share at once.
func TestJobsOfOnePublisherFillAllInstances(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newInstancePool(t, 2, time.Minute)
		c.addInstances(t, 3)
		c.h.sellEach(t, 24, 1, 1)
		advance(4*c.takes + 5*time.Second)
		c.h.requireOrder(t, 24)
		for name, w := range c.workers {
			require.Equal(t, [2]int{8, 2}, w.counts(), name)
		}

		c.h.sellEach(t, 8, 2, 2)
		advance(time.Second)
		c.addInstances(t, 1)
		advance(c.takes + 10*time.Second)
		c.h.requireOrder(t, 32)
		require.Equal(t, 32, c.runs())
	})
}

// An instance that accepts nothing always has free capacity, but does not slow the others down.
func TestJobsAvoidAnInstanceThatTakesNone(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newInstancePool(t, 2, time.Second)
		c.addInstances(t, 3)
		c.roads["n2"].set(errors.New("no route"), false)
		c.h.sellEach(t, 240, 1, 1)
		advance(63 * c.takes)
		c.h.requireOrder(t, 240)
		require.Less(t, len(c.roads["n2"].batchSizes()), 40)
	})
}

// The jobs of another publishing node fill all instances but one. The job runs on that one, and only there.
func TestWaitingJobMovesToAFreeInstance(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newInstancePool(t, 1, time.Hour)
		c.addInstances(t, 1)
		other := newFixture(t)
		other.subscribers, other.publisher = c.h.subscribers, bus.NewDirect(bus.NewLocal(), c.roads["n1"])
		other.build(t)
		other.startOutbox(t)
		other.sell(t, sale{Key: "key of the other", Version: 1})
		advance(time.Minute)
		c.h.sell(t, sale{Key: "key", Version: 1})
		advance(time.Minute)
		require.Equal(t, 1, c.runs())

		c.addInstances(t, 1)
		advance(10 * time.Second)
		require.Equal(t, [2]int{1, 1}, c.workers["n2"].counts())
		advance(2 * c.takes)
		require.Len(t, c.h.postings(t), 2)
		require.Equal(t, 2, c.runs())
	})
}

// publisher starts another node that publishes events for the instances.
func (c *instancePool) publisher(t *testing.T) *fixture {
	t.Helper()
	h := newFixture(t)
	h.subscribers, h.publisher = c.h.subscribers, bus.NewDirect(bus.NewLocal(), c)
	h.build(t)
	h.startOutbox(t)
	return h
}

// The backlogs of two other publishing nodes fill all instances. The single job of a third node does not wait for their end, although
// those instances look free to it, as does one that accepts nothing.
func TestWaitingJobKeepsItsTurn(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newInstancePool(t, 1, 20*time.Second)
		c.addInstances(t, 3)
		c.roads["n3"].set(errors.New("no route"), false)
		for i := range 2 {
			other := c.publisher(t)
			for k := range 6 {
				other.sell(t, sale{Key: fmt.Sprint("key ", k, " of ", i), Version: 1})
			}
		}
		advance(time.Second)
		c.h.sell(t, sale{Key: "key", Version: 1})
		advance(3*c.takes + 5*time.Second) // the job ends between two polls
		open := c.h.countOpen(t)
		advance(6 * c.takes)
		require.Zero(t, open)
		require.Equal(t, 13, c.runs())
	})
}
