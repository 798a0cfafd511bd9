package broker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
	"holon/modules/broker"
	"holon/transport/runtime/delivery/model"
)

// clientTimeout ends a test that hangs.
const clientTimeout = time.Minute

// kindClient opens the senders and receivers of a broker.Kind directly, without a node.
type kindClient broker.Kind

var clientEnv = broker.Env{Name: "test", Program: "shop", Node: "a", Log: slog.New(slog.DiscardHandler)}

// loadSettings fills into from a YAML group, such as `rabbitmq: {queue: q}`.
func (k kindClient) loadSettings(t *testing.T, into any, group string) error {
	t.Helper()
	file := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(file, []byte(group), 0o600))
	_, err := loader.Load(loader.Sources{File: file}, []string{k.Name}, loader.Section{Key: k.Name, Into: into})
	return err
}

func (k kindClient) openSender(t *testing.T, group string) testSender {
	t.Helper()
	settings := k.Target()
	require.NoError(t, k.loadSettings(t, settings, group))
	sender, err := settings.Open(clientEnv)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return testSender{sender}
}

// testSender adds assertions to a broker.Sender.
type testSender struct{ broker.Sender }

// sendEach sends a batch, and returns the result of each event. It fails the test if Send times out.
func (s testSender) sendEach(t *testing.T, batch ...broker.Event) []error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	err := s.Send(ctx, batch)
	require.NoError(t, ctx.Err())
	if partial, ok := errors.AsType[*model.PartialError](err); ok {
		require.Len(t, partial.Errs, len(batch))
		return partial.Errs
	}
	return slices.Repeat([]error{err}, len(batch))
}

func (s testSender) requireDelivered(t *testing.T, batch ...broker.Event) {
	t.Helper()
	require.NoError(t, errors.Join(s.sendEach(t, batch...)...))
}

// requireDeliveredEventually retries the batch until it is delivered, as a node would.
func (s testSender) requireDeliveredEventually(t *testing.T, batch ...broker.Event) {
	t.Helper()
	require.Eventually(t, func() bool { return s.Send(t.Context(), batch) == nil }, clientTimeout, 10*time.Millisecond)
}

// requireBrokerError sends a batch, and requires that each event fails with a fault of the broker.
func (s testSender) requireBrokerError(t *testing.T, reason string, batch ...broker.Event) {
	t.Helper()
	for _, err := range s.sendEach(t, batch...) {
		requireBrokerFault(t, err, reason)
	}
}

// requireBrokerFault requires an error that does not count against the event. The reason must be in the first 200 characters, which
// operators see.
func requireBrokerFault(t *testing.T, err error, reason string) {
	t.Helper()
	require.Error(t, err)
	require.Contains(t, fmt.Sprintf("%.200s", err), reason)
	require.NotErrorAs(t, err, new(*model.RefusedError))
}

// numberedEvents returns n events with the ids prefix0, prefix1 and so on, each with its id as its key.
func numberedEvents(prefix string, n int) (all []broker.Event) {
	for i := range n {
		id := fmt.Sprint(prefix, i)
		all = append(all, broker.Event{Data: fmt.Appendf(nil, `{"n":%d}`, i), Attributes: map[string]string{
			"specversion": "1.0", "id": id, "source": "shop/order", "type": "order.created", "subject": id, "partitionkey": id,
			"time": "2026-01-02T03:04:05Z", "datacontenttype": "application/json",
			"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
		}})
	}
	return all
}

func eventIDs(all []broker.Event) (ids []string) {
	for _, e := range all {
		ids = append(ids, e.ID())
	}
	return ids
}

// testReceiver runs a broker's Receive, and records the batches that Receive stores.
type testReceiver struct {
	connected, ended chan struct{}
	cancel           context.CancelFunc
	err              error
	// permits, unless nil, makes each Store wait for a value.
	permits <-chan struct{}

	mu      sync.Mutex
	batches [][]broker.Message
}

func (k kindClient) startReceiver(t *testing.T, group string, permits <-chan struct{}) *testReceiver {
	t.Helper()
	settings := k.Source()
	require.NoError(t, k.loadSettings(t, settings, group))
	receiver, err := settings.Open(clientEnv)
	require.NoError(t, err)
	require.False(t, receiver.Shared())
	ctx, cancel := context.WithCancel(t.Context())
	r := &testReceiver{connected: make(chan struct{}), ended: make(chan struct{}), cancel: cancel, permits: permits}
	go func() {
		defer close(r.ended)
		r.err = receiver.Receive(ctx, r)
	}()
	t.Cleanup(r.stop)
	return r
}

func (r *testReceiver) Connected() { close(r.connected) }

func (r *testReceiver) Store(ctx context.Context, batch []broker.Message) error {
	r.mu.Lock()
	r.batches = append(r.batches, slices.Clone(batch))
	r.mu.Unlock()
	if r.permits == nil {
		return nil
	}
	select {
	case <-r.permits:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *testReceiver) stop() {
	r.cancel()
	<-r.ended
}

// awaitConnection waits until the receiver is connected, or returns the error with which it ended.
func (r *testReceiver) awaitConnection() error {
	select {
	case <-r.connected:
		return nil
	case <-r.ended:
		return r.err
	}
}

// awaitFailure waits until Receive returns without being cancelled, and returns its error.
func (r *testReceiver) awaitFailure(t *testing.T) error {
	t.Helper()
	select {
	case <-r.ended:
	case <-time.After(clientTimeout):
		require.FailNow(t, "Receive has not returned")
	}
	return r.err
}

// storeCalls returns the batches that Store has been called with.
func (r *testReceiver) storeCalls() [][]broker.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.batches)
}

// awaitMessages waits until Store has been called with at least n messages, and returns them all.
func (r *testReceiver) awaitMessages(t *testing.T, n int) []broker.Message {
	t.Helper()
	require.Eventually(t, func() bool { return len(slices.Concat(r.storeCalls()...)) >= n }, clientTimeout, 2*time.Millisecond)
	return slices.Concat(r.storeCalls()...)
}

// awaitEvents is like awaitMessages, but requires that each message is a valid event.
func (r *testReceiver) awaitEvents(t *testing.T, n int) (all []broker.Event) {
	t.Helper()
	for _, m := range r.awaitMessages(t, n) {
		e, err := m.Event()
		require.NoError(t, err)
		all = append(all, e)
	}
	return all
}
