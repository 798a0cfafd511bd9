package delivery_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// fakeTransport is a transport to a second node, which runs in this process.
type fakeTransport struct {
	there *bus.Local

	mu sync.Mutex
	// blocked is the error of every send. lost drops the response.
	blocked error
	lost    bool
	sizes   []int
	// honorsDeadline drops the response once the caller's context has ended, as package wire does.
	honorsDeadline bool
}

// set changes the transport under its lock.
func (r *fakeTransport) set(blocked error, lost bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked, r.lost = blocked, lost
}

// batchSizes returns the sizes of the batches so far.
func (r *fakeTransport) batchSizes() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sizes)
}

func (*fakeTransport) Instances(string) []string { return nil }

func (r *fakeTransport) Send(ctx context.Context, _, subscriber string, batch []byte, onResponse func([]byte) error) error {
	r.mu.Lock()
	r.sizes = append(r.sizes, len(batch))
	blocked, lost := r.blocked, r.lost
	r.mu.Unlock()
	if blocked != nil {
		return blocked
	}
	var reply bytes.Buffer
	if err := r.there.ReceiveFrom(ctx, subscriber, anyModule, batch, &reply); err != nil {
		return err
	}
	if r.honorsDeadline && ctx.Err() != nil {
		return ctx.Err()
	}
	if lost {
		return errors.New("the answer was lost")
	}
	return onResponse(reply.Bytes())
}

// anyModule lets a sender publish for every module.
func anyModule(string) bool { return true }

// onTwoNodes puts the subscriber on another node than the publisher.
func (h *fixture) onTwoNodes() *fakeTransport {
	r := &fakeTransport{there: h.local}
	h.publisher = bus.NewDirect(bus.NewLocal(), r)
	return r
}

func TestDeliveryToAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		h.run(t)
		h.sellEach(t, 20, 1, 3)
		advance(time.Second)
		h.requireOrder(t, 60)
		require.NotEmpty(t, r.batchSizes())
	})
}

// A failing transport counts no attempt, and delivery resumes at once after Admin.Wake.
func TestTransportFailureCountsNoAttempt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		r.set(status.New(status.Unavailable, "", "no node"), false)
		h.build(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(5 * time.Minute)
		for _, e := range h.entries(t, model.Waiting) {
			require.Zero(t, e.Attempts)
		}
		require.Less(t, len(r.batchSizes()), 60)
		r.set(nil, false)
		office.Wake("other")
		advance(time.Millisecond)
		require.Empty(t, h.postings(t))
		office.Wake("till")
		advance(saveTime)
		h.requireOrder(t, 1)
	})
}

// If a response is lost, the batch is sent again and has its effect once.
func TestResponseOfAnotherNodeIsLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		r.set(nil, true)
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(time.Second)
		r.set(nil, false)
		advance(time.Minute)
		h.requireOrder(t, 1)
	})
}

// A hanging handler on another node counts as an attempt and blocks no other key, because the response is sent before the sender's
// timeout.
func TestHangingHandlerOnAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.onTwoNodes().honorsDeadline = true
		h.settings.Retry = nil
		over := make(chan struct{})
		defer close(over)
		prepare := func(_ context.Context, s sale) error {
			if s.Key == "key-1" {
				<-over
			}
			return nil
		}
		h.runWithHandler(t, delivery.OnPrepared(sold, prepare, h.post))
		h.sellEach(t, 5, 1, 1)
		advance(10 * time.Minute)
		h.requireOrder(t, 4)
		require.Len(t, h.entries(t, model.Parked), 1)
	})
}

// Each message of a batch gets its own verdict.
func TestVerdictsComeBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.onTwoNodes()
		h.handle = func(ctx context.Context, s sale) error {
			switch s.Key {
			case "key-1":
				return status.New(status.Invalid, "", "never")
			case "key-2":
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		h.build(t)
		h.sellEach(t, 5, 1, 1)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(500 * time.Millisecond)
		h.requireOrder(t, 3)
		retrying := h.entries(t, model.Retrying)
		require.Len(t, retrying, 1)
		require.Equal(t, "key-1", retrying[0].Event.Key)
		require.Contains(t, retrying[0].Reason, "never")
		require.Len(t, h.entries(t, model.Waiting), 1, "which is not refused")
	})
}

// A large batch is split, because a transport limits the size of a message.
func TestLargeBatchesAreSplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		there := bus.NewLocal()
		r := &fakeTransport{there: there}
		d := bus.NewDirect(bus.NewLocal(), r)
		in, err := there.Subscribe(t.Context(), "till.ledger")
		require.NoError(t, err)
		go func() {
			for m := range in {
				m.Ack()
			}
		}()
		var messages []*message.Message
		for range 20 {
			messages = append(messages, message.NewMessage("id", make([]byte, 256<<10)))
		}
		require.NoError(t, d.Publish("till.ledger", messages...))
		require.Len(t, r.batchSizes(), 5)
		for _, n := range r.batchSizes() {
			require.Less(t, n, 3<<20)
		}
		require.NoError(t, there.Close())
	})
}

func TestBatchesThatCannotBeRead(t *testing.T) {
	t.Parallel()
	local := bus.NewLocal()
	var reply bytes.Buffer
	for _, batch := range [][]byte{nil, {0xff}, []byte("{}")} {
		require.Equal(t, status.Malformed, status.CodeOf(local.ReceiveFrom(t.Context(), "till.ledger", anyModule, batch, &reply)))
	}
	require.ErrorIs(t, local.ReceiveFrom(t.Context(), "till.ledger", anyModule, []byte{0xa2, 0x01, 0x01, 0x02, 0x81, 0xa0}, &reply), bus.ErrNobody)
	// A batch of a later version: {1: 2, 2: "something else", 3: "0.9.0"}.
	later := append([]byte{0xa3, 0x01, 0x02, 0x02, 0x6e}, append([]byte("something else"), append([]byte{0x03, 0x65}, "0.9.0"...)...)...)
	err := local.ReceiveFrom(t.Context(), "till.ledger", anyModule, later, &reply)
	require.Equal(t, status.Unavailable, status.CodeOf(err), "it comes again")
	require.ErrorContains(t, err, "the batch of release 0.9.0 has format 2")
	require.Zero(t, reply.Len())
}
