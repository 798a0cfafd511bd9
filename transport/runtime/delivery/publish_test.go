package delivery_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

func TestPublish(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 7, Note: "first"})
	e := h.sales(t)[0]
	require.Equal(t, model.Event{
		ID: e.ID, Topic: "shop.sold", Key: "a", Version: 7, Schema: 3, Time: e.Time, Data: []byte(`{"key":"a","version":7,"note":"first"}`),
	}, e, "without a trace and a cause when there are none")
	require.Equal(t, "shop", e.Module())
	backlog, err := h.outbox.Backlog(t.Context())
	require.NoError(t, err)
	require.Equal(t, []model.Backlog{{Subscriber: "till.ledger", Open: 1, Oldest: e.Time}}, backlog)
}

func TestPublishOutsideATransaction(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	fact := sold.Fact(sale{Key: "a", Version: 1})
	require.ErrorContains(t, h.outbox.Publish(t.Context(), fact), "use the context that the write function was given")
	require.NoError(t, h.till.Update(t.Context(), func(ctx context.Context) error {
		require.ErrorContains(t, h.outbox.Publish(ctx, fact), "not inside a transaction of this database")
		return nil
	}))
	require.Empty(t, h.sales(t))
}

func TestPublishRejectsInvalidFacts(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	for name, row := range map[string]struct {
		fact contract.Fact
		want string
	}{
		"another module's topic": {posted.Fact(sale{Key: "a"}), `publish "till.posted": module shop has no such topic`},
		"no key":                 {sold.Fact(sale{}), "publish shop.sold: the event has no key"},
		"what JSON has no words for": {
			contract.Fact{Topic: "shop.sold", Schema: 3, Key: "a", Event: math.Inf(1)}, "encode shop.sold: json: unsupported value: +Inf",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := h.shop.Update(t.Context(), func(ctx context.Context) error { return h.outbox.Publish(ctx, row.fact) })
			require.EqualError(t, err, row.want)
			require.Equal(t, status.Internal, status.CodeOf(err), "a fault of ours")
		})
	}
}

func TestLargestEvent(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	const around = len(`{"key":"a","version":1,"note":""}`)
	h.sell(t, sale{Key: "a", Version: 1, Note: strings.Repeat("x", 256<<10-around)})
	require.Len(t, h.sales(t)[0].Data, 256<<10)

	tooLarge := sold.Fact(sale{Key: "a", Version: 1, Note: strings.Repeat("x", 256<<10-around+1)})
	for name, publish := range map[string]func(context.Context) error{
		"Publish":   func(ctx context.Context) error { return h.outbox.Publish(ctx, tooLarge) },
		"PublishAt": func(ctx context.Context) error { return h.outbox.PublishAt(ctx, time.Now(), tooLarge) },
	} {
		err := h.shop.Update(t.Context(), publish)
		require.Equal(t, status.TooLarge, status.CodeOf(err), name)
		require.Equal(t, "the event shop.sold has 262145 bytes, but the limit is 262144 (256 KiB): "+
			"send less data, or store the data and publish only its ID", status.From(err).Message, name)
	}
}

// An event whose transaction is rolled back reaches no subscriber.
func TestRolledBackEventIsNotDelivered(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.run(t)
	require.ErrorContains(t, h.publish(t.Context(), sold, sale{Key: "a", Version: 1}, sale{}), "has no key")
	require.Empty(t, h.sales(t))
	backlog, err := h.shop.Backlog(t.Context())
	require.NoError(t, err)
	require.Empty(t, backlog)
}
