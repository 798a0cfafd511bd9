package watching_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/messaging/watching"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	counted = contract.Topic[int]{Name: "sky.counted", Schema: 1}
	topics  = []contract.AnyTopic{counted}
)

// missedMarker represents a call of delivery.Missed among the numbers that a node has received.
const missedMarker = -1

// cluster creates nodes with real sockets and certificates.
type cluster struct {
	t         *testing.T
	authority *trust.Authority
	// instancers has the service discovery of the watching module, eye, and of the publishing module, sky.
	instancers map[string]*instancer
}

func newCluster(t *testing.T) *cluster {
	authority, err := trust.NewAuthority("test")
	require.NoError(t, err)
	return &cluster{t: t, authority: authority, instancers: map[string]*instancer{"eye": {}, "sky": {}}}
}

type instancer struct {
	mu        sync.Mutex
	listeners []chan<- sd.Event
}

func (i *instancer) Register(ch chan<- sd.Event) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.listeners = append(i.listeners, ch)
}
func (i *instancer) Deregister(chan<- sd.Event) {}
func (i *instancer) Stop()                      {}

// setInstances makes the given nodes the instances of eye, and waits until the node w has seen the change.
func (c *cluster) setInstances(w *node, eyes ...*node) { c.setInstancesOf("eye", w, eyes...) }

func (c *cluster) setInstancesOf(module string, w *node, nodes ...*node) {
	var instances []string
	for _, n := range nodes {
		instances = append(instances, n.instance)
	}
	_, changed := w.hub.Remote.Instances(module)
	for _, ch := range c.instancers[module].listeners {
		ch <- sd.Event{Instances: instances}
	}
	<-changed
}

type node struct {
	hub      *watching.Hub
	instance string
	metrics  *prometheus.Registry
	received chan int
}

// startNode starts a node whose certificate names the given modules.
func (c *cluster) startNode(name string, modules ...string) *node {
	t, log := c.t, slog.New(slog.DiscardHandler)
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	n := &node{metrics: prometheus.NewRegistry(), instance: balance.Instance{ID: name + "~boot", Addr: ln.Addr().String()}.String(), received: make(chan int)}
	auth, err := trust.NewPeerAuth(trust.Issued(c.authority, trust.Subject{Node: name, Modules: modules}), false)
	require.NoError(t, err)
	m, err := mesh.New(mesh.Params{
		Name: name, Boot: "boot", Contracts: []contract.Contract{{Module: "eye"}, {Module: "sky"}}, Trust: auth, Log: log, Metrics: n.metrics,
		Cluster: func() string { return "test" }, Instancer: func(module string) sd.Instancer { return c.instancers[module] },
	})
	require.NoError(t, err)
	d, err := dispatch.New(dispatch.Params{Log: log, Metrics: n.metrics, Remote: m.Remote()})
	require.NoError(t, err)
	n.hub, err = watching.NewHub(watching.Params{
		Declarations: []watching.Declaration{{Name: "eye", Host: "eye", Topics: topics, Tenant: tenant}},
		Dispatcher:   d, Remote: m.Remote(), Log: log, Metrics: n.metrics,
	})
	require.NoError(t, err)
	require.NoError(t, m.Attach(d, nil, 0))
	m.Listen(ln, func(error) {})
	m.Remote().Start()
	n.hub.StartSending(t.Context(), "sky", nil)
	t.Cleanup(func() {
		n.hub.StopSending(context.Background(), "sky")
		m.Remote().Stop()
		require.NoError(t, m.Close())
	})
	return n
}

// watch runs the module eye on the node. Its watcher waits until the test takes each event.
func (n *node) watch(t *testing.T) *node {
	record := func(ctx context.Context, i int) {
		select {
		case n.received <- i:
		case <-ctx.Done():
		}
	}
	n.startReceiver(t, delivery.Watch(counted, record), delivery.Missed(func(ctx context.Context) { record(ctx, missedMarker) }))
	return n
}

func (n *node) startReceiver(t *testing.T, watchers ...delivery.Watcher) {
	r, err := n.hub.NewReceiver("eye", "", watchers)
	require.NoError(t, err)
	require.NoError(t, r.RegisterRPCMethod())
	r.Start()
	n.hub.Dispatcher.Serve("eye")
	t.Cleanup(func() { require.NoError(t, r.Stop(context.Background())) })
}

func (n *node) commit(numbers ...int) {
	watched := n.hub.CommitHooks(topics)[counted.Name]
	for _, i := range numbers {
		watched(&model.Event{Topic: counted.Name, Schema: 1, Data: []byte(strconv.Itoa(i))})
	}
}

func (n *node) requireReceived(t *testing.T, want ...int) {
	t.Helper()
	for _, i := range want {
		select {
		case got := <-n.received:
			require.Equal(t, i, got)
		case <-time.After(time.Minute):
			require.FailNow(t, "event not received", "%d", i)
		}
	}
}

// awaitIdle waits until no event is in a queue of the node.
func (n *node) awaitIdle(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool { return n.hub.FinishedCount() == n.hub.EnqueuedCount() }, time.Minute, time.Millisecond)
}

// droppedByReason returns the number of dropped events for each reason.
func (n *node) droppedByReason(t *testing.T) map[string]int {
	families, err := n.metrics.Gather()
	require.NoError(t, err)
	counts := make(map[string]int)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "holon_watch_dropped_total" {
				counts[m.GetLabel()[0].GetValue()] = int(m.GetCounter().GetValue())
			}
		}
	}
	return counts
}

// TestEveryInstanceReceivesEvents publishes on two nodes. One instance runs a release without the watcher, and another has a
// certificate for a different module.
func TestEveryInstanceReceivesEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	sky1, sky2 := c.startNode("sky1", "sky"), c.startNode("sky2", "sky")
	one, two, old, other := c.startNode("one", "eye").watch(t), c.startNode("two", "eye").watch(t), c.startNode("old", "eye"), c.startNode("other", "ear").watch(t)
	require.NoError(t, old.hub.Dispatcher.HandleRaw("eye.something#batches", nil))
	c.setInstances(sky1, one, two, old, other)
	c.setInstances(sky2, one, two, old, other)
	sky1.commit(1, 2, 3)
	one.requireReceived(t, 1, 2, 3)
	two.requireReceived(t, 1, 2, 3)
	sky2.commit(4)
	one.requireReceived(t, 4)
	two.requireReceived(t, 4)
	require.Eventually(t, func() bool { return sky2.hub.FinishedCount() >= 3 }, time.Minute, time.Millisecond)
	sky2.hub.StopSending(t.Context(), "sky")
	require.Equal(t, map[string]int{"unreachable": 1}, sky2.droppedByReason(t), "the old node misses nothing that it watches")
	require.Zero(t, other.hub.EnqueuedCount())
}

func TestOnlyThePublisherMaySend(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	eye, ear := c.startNode("eye", "eye").watch(t), c.startNode("ear", "ear")
	c.setInstances(ear, eye)
	for _, caller := range []contract.Caller{"sky", "ear"} {
		err := ear.hub.Dispatcher.SendRawAt(t.Context(), "eye", caller, "eye.eye#watch", []byte(`{"events":[{"topic":"sky.counted","schema":1,"data":1}]}`))
		require.Equal(t, status.PermissionDenied, status.CodeOf(err))
	}
	require.Zero(t, eye.hub.EnqueuedCount())
}

// TestBatchOfOtherReleasesIsRead reads a batch in the format of the first release with watchers, extended by a field, a topic and a
// schema of a later release.
func TestBatchOfOtherReleasesIsRead(t *testing.T) {
	t.Parallel()
	eye := newCluster(t).startNode("eye", "eye").watch(t)
	receive := func(body string) error {
		return eye.hub.Dispatcher.HandleRequest(t.Context(), &wire.Request{Method: "eye.eye#watch", Caller: "sky", Body: []byte(body)}, new(bytes.Buffer))
	}
	require.NoError(t, receive(`{"missed":true,"later":1,"events":[{"topic":"sky.other","schema":1,"data":6},
		{"topic":"sky.counted","schema":1,"trace":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01","data":7},
		{"topic":"sky.counted","schema":2,"data":8}]}`))
	eye.requireReceived(t, missedMarker, 7, missedMarker)
	eye.awaitIdle(t)
	require.Equal(t, map[string]int{"failed": 1}, eye.droppedByReason(t))
	require.Equal(t, status.Malformed, status.CodeOf(receive(`{"events":`)))
}

func TestSlowWatcherLosesTheOldestEvents(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ padding, kept int }{"many": {0, 4096}, "large": {256<<10 - 10, 64}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newCluster(t).startNode("both", "sky")
			began, release := make(chan struct{}, 1), make(chan struct{})
			var got []int
			r, err := n.hub.NewReceiver("eye", "", []delivery.Watcher{
				delivery.Watch(counted, func(_ context.Context, i int) {
					if got = append(got, i); i == 0 {
						began <- struct{}{}
						<-release
					}
				}),
				delivery.Missed(func(context.Context) { got = append(got, missedMarker) }),
			})
			require.NoError(t, err)
			r.Start()
			n.commit(0)
			<-began
			want, watched := []int{0, missedMarker}, n.hub.CommitHooks(topics)[counted.Name]
			for i := 1; i <= row.kept+5; i++ {
				watched(&model.Event{Topic: counted.Name, Schema: 1, Data: []byte(strconv.Itoa(i) + strings.Repeat(" ", row.padding))})
				if i > 5 {
					want = append(want, i)
				}
			}
			close(release)
			n.awaitIdle(t)
			require.NoError(t, r.Stop(t.Context()))
			require.Equal(t, want, got)
			require.Equal(t, map[string]int{"full": 5}, n.droppedByReason(t))
		})
	}
}

func TestUnreachableInstanceIsNotifiedOfMissedEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	sky, eye := c.startNode("sky", "sky"), c.startNode("eye", "eye").watch(t)
	c.setInstances(sky, eye)
	sky.commit(1)
	eye.requireReceived(t, 1)
	sky.awaitIdle(t)

	// The instance disappears from the cluster's view.
	c.setInstances(sky)
	sky.commit(2)
	c.setInstances(sky, eye)
	sky.commit(3)
	eye.requireReceived(t, missedMarker, 3)

	// The instance rejects events while the publishing module restarts.
	eye.hub.Dispatcher.Withdraw("eye")
	sky.commit(4)
	sky.hub.StopSending(t.Context(), "sky")
	eye.hub.Dispatcher.Serve("eye")
	sky.hub.StartSending(t.Context(), "sky", nil)
	eye.requireReceived(t, missedMarker)

	// The instance rejects events for a moment.
	eye.hub.Dispatcher.Withdraw("eye")
	sky.commit(5)
	require.Never(t, func() bool { return sky.hub.FinishedCount() == sky.hub.EnqueuedCount() }, 50*time.Millisecond, 10*time.Millisecond)
	eye.hub.Dispatcher.Serve("eye")
	eye.requireReceived(t, 5)
}

// TestOnlyACrashOfThePublisherIsALoss has two clusters whose publishers leave. The one that stops leaves first.
func TestOnlyACrashOfThePublisherIsALoss(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	start := func() (c *cluster, sky, eye *node) {
		c = newCluster(t)
		sky, eye = c.startNode("sky", "sky"), c.startNode("eye", "eye").watch(t)
		c.setInstances(sky, eye)
		c.setInstancesOf("sky", eye, sky)
		return c, sky, eye
	}
	stopping, sky, calm := start()
	crashing, _, notified := start()
	require.Never(t, func() bool { return len(calm.received) > 0 }, 3*time.Second, time.Second) // the watchers see their publishers
	stopping.setInstancesOf("sky", calm)
	sky.hub.StopSending(t.Context(), "sky")
	crashing.setInstancesOf("sky", notified)
	notified.requireReceived(t, missedMarker)
	crashing.setInstancesOf("sky", notified, sky)
	notified.requireReceived(t, missedMarker)
	calm.commit(1)
	calm.requireReceived(t, 1)
}
