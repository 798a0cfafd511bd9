package delivery_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// setTimerOfRelease06 stores a timer under its original key.
func (h *fixture) setTimerOfRelease06(t *testing.T, key string, due time.Time) {
	t.Helper()
	timer := model.Timer{Topic: sold.Name, Key: key, Due: due, Schema: sold.Schema, Data: []byte(`{"key":"old"}`)}
	require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error { return h.shop.SetTimer(ctx, timer, func() {}) }))
}

func TestTimersOfRelease06AreFound(t *testing.T) {
	withFakeClock(t, func(t *testing.T, h *fixture, wall *wallClock) {
		canceled := strings.Repeat("k", 3000)
		for _, key := range []string{canceled, "moved\x00", "kept\xff"} {
			h.setTimerOfRelease06(t, key, wall.now().Add(time.Minute))
		}
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error {
			wasWaiting, err := h.outbox.Cancel(ctx, sold, canceled)
			require.True(t, wasWaiting)
			return err
		}))
		h.sellLater(t, wall, 2*time.Minute, "moved\x00")
		advance(3 * time.Minute)
		require.Equal(t, []string{"kept%FF~percent-encoded", "moved%00~percent-encoded"}, h.firedKeys(t))
	})
}

func TestTimerThatCannotFireHoldsUpNoOther(t *testing.T) {
	withFakeClock(t, func(t *testing.T, h *fixture, wall *wallClock) {
		h.shop.exec(t, `CREATE TRIGGER refuse BEFORE INSERT ON events WHEN new.key = 'bad' BEGIN SELECT RAISE(ABORT, 'not this one'); END`)
		for _, key := range []string{"before", "bad", "after"} {
			h.sellLater(t, wall, time.Second, key)
		}
		advance(5 * time.Second)
		require.Equal(t, []string{"before", "after"}, h.firedKeys(t))
		timers, err := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, nil).Timers(t.Context(), "", "", 10)
		require.NoError(t, err)
		require.Len(t, timers, 1)
		require.Contains(t, model.FailureOfTimer(&timers[0]), "not this one")

		h.shop.exec(t, `DROP TRIGGER refuse`)
		advance(time.Minute)
		require.Equal(t, []string{"before", "after", "bad"}, h.firedKeys(t))
		require.Empty(t, h.sales(t)[2].Cause, "the reason is no context value")
	})
}

// pickyTransport refuses each batch that contains a text.
type pickyTransport struct {
	*fakeTransport
	refused string
}

func (p pickyTransport) Send(ctx context.Context, instance, subscriber string, batch []byte, onResponse func([]byte) error) error {
	if bytes.Contains(batch, []byte(p.refused)) {
		return status.New(status.Malformed, "", "the batch cannot be read")
	}
	return p.fakeTransport.Send(ctx, instance, subscriber, batch, onResponse)
}

func TestStoredKeyThatIsNotUTF8Arrives(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		const key = "caf\xc3"
		h.publisher = bus.NewDirect(bus.NewLocal(), pickyTransport{h.onTwoNodes(), key}) // as release 0.6 does
		e := &model.Event{Topic: sold.Name, Key: key, Schema: sold.Schema, Time: time.Now(), Data: []byte(`{"key":"old"}`)}
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error {
			return h.shop.Append(ctx, e, []string{ledger.Name}, func([]model.Delivery) {})
		}))
		h.run(t)
		advance(time.Second)
		require.Len(t, h.postings(t), 1)
	})
}

func TestEventOfARefusedBatchIsParked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.publisher = bus.NewDirect(bus.NewLocal(), pickyTransport{h.onTwoNodes(), "poison"})
		h.run(t)
		h.sell(t, sale{Key: "a"}, sale{Key: "a"}, sale{Key: "a", Note: "poison"}, sale{Key: "a"}, sale{Key: "a"},
			sale{Key: "b", Note: "poison"}, sale{Key: "c"})
		advance(time.Second)
		require.Len(t, h.postings(t), 5)
		parked := h.entries(t, model.Parked)
		require.Len(t, parked, 2)
		require.Contains(t, parked[0].Reason, parked[0].Event.ID)
	})
}

func TestNodeThatRefusesEveryBatchParksNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.publisher = bus.NewDirect(bus.NewLocal(), pickyTransport{h.onTwoNodes(), ""})
		h.run(t)
		h.sell(t, sale{Key: "a"})
		advance(time.Second)
		require.Len(t, h.entries(t, model.Waiting), 1)
	})
}
