package delivery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
)

func ignore(context.Context, sale) error { return nil }

// hidden is an event with a field that its encoding would lose.
type hidden struct{ secret string } //nolint:unused // what it is refused for

func TestOutboxThatIsWiredWrong(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	for name, row := range map[string]struct {
		topics      []contract.AnyTopic
		subscribers []contract.Subscriber
		want        string
	}{
		"another module's topic": {
			topics: []contract.AnyTopic{posted}, want: `module "shop" declares topic "till.posted" of "till"`,
		},
		"no schema": {
			topics: []contract.AnyTopic{contract.Topic[sale]{Name: "shop.sold"}}, want: `topic "shop.sold" has schema 0, but schemas start at 1`,
		},
		"an event that is not plain": {
			topics: []contract.AnyTopic{contract.Topic[hidden]{Name: "shop.sold", Schema: 1}},
			want:   `shop.sold event.secret: unexported fields are not sent to other modules: export the field, or give delivery_test.hidden the methods MarshalText and UnmarshalText`,
		},
		"a topic twice": {
			topics: []contract.AnyTopic{sold, sold}, want: `module "shop" has topic "shop.sold" twice`,
		},
		"a subscriber to a topic that is not there": {
			topics:      []contract.AnyTopic{sold},
			subscribers: []contract.Subscriber{ledger},
			want:        `subscriber "till.ledger" listens to "shop.repaid", which module "shop" does not publish with this schema and type`,
		},
		"a subscriber to another schema": {
			topics:      []contract.AnyTopic{sold},
			subscribers: []contract.Subscriber{{Name: "till.ledger", Topics: []contract.AnyTopic{contract.Topic[sale]{Name: "shop.sold", Schema: 2}}}},
			want:        `subscriber "till.ledger" listens to "shop.sold", which module "shop" does not publish with this schema and type`,
		},
		"a subscriber to another type": {
			topics:      []contract.AnyTopic{sold},
			subscribers: []contract.Subscriber{{Name: "till.ledger", Topics: []contract.AnyTopic{contract.Topic[int]{Name: "shop.sold", Schema: 3}}}},
			want:        `subscriber "till.ledger" listens to "shop.sold", which module "shop" does not publish with this schema and type`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := h.outboxParams()
			p.Topics, p.Subscribers = row.topics, row.subscribers
			_, err := delivery.NewOutbox(p)
			require.EqualError(t, err, row.want)
		})
	}
}

func TestConsumerThatIsWiredWrong(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	onSold, onRepaid := delivery.On(sold, ignore), delivery.On(repaid, ignore)
	good := delivery.Subscribe(ledger, onSold, onRepaid)
	declared := []contract.Subscriber{ledger}
	forgets := ledger
	forgets.Forgets = true
	older := contract.Topic[sale]{Name: "shop.repaid", Schema: 2}
	for name, row := range map[string]struct {
		declared      []contract.Subscriber
		subscriptions []delivery.Subscription
		want          string
	}{
		"another module's subscriber": {
			declared: declared, subscriptions: []delivery.Subscription{good, delivery.Subscribe(mirror, delivery.On(posted, ignore))},
			want: `module "till" handles subscriber "archive.mirror", which is not its own`,
		},
		"not declared": {
			subscriptions: []delivery.Subscription{good}, want: `module "till" handles subscriber "till.ledger" but does not declare it`,
		},
		"handled twice": {
			declared: declared, subscriptions: []delivery.Subscription{good, good},
			want: `module "till" handles subscriber "till.ledger" twice`,
		},
		"not handled": {
			declared: declared, want: `module "till" declares subscriber "till.ledger" but has no subscription for it`,
		},
		"a topic with two schemas": {
			declared: declared, subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, delivery.On(contract.Topic[int]{Name: sold.Name}, nil), onRepaid, onSold)},
			want: `subscriber "till.ledger" handles "shop.sold" with two schemas or types`,
		},
		"a topic that is not handled": {
			declared: declared, subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, onSold)},
			want: `subscriber "till.ledger" listens to "shop.repaid" and has no handler for it (modules.On)`,
		},
		"a topic in another schema": {
			declared: declared, subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, onSold, delivery.On(older, ignore))},
			want: `subscriber "till.ledger" listens to "shop.repaid" but its handler has another schema or type`,
		},
		"forgets and does not say so": {
			declared:      declared,
			subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, onSold, onRepaid, delivery.Forget(func(context.Context, []string) error { return nil }))},
			want:          `subscriber "till.ledger" has modules.Forget and does not declare it (Forgets)`,
		},
		"says that it forgets": {
			declared: []contract.Subscriber{forgets}, subscriptions: []delivery.Subscription{good},
			want: `subscriber "till.ledger" declares that it forgets and has no handler for that (modules.Forget)`,
		},
		"a topic too many": {
			declared: declared, subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, onSold, onRepaid, delivery.On(posted, ignore))},
			want: `subscriber "till.ledger" handles "till.posted" and does not declare that it listens to it`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := h.consumerParams()
			p.Declared, p.Subscriptions = row.declared, row.subscriptions
			_, err := delivery.NewConsumer(p)
			require.EqualError(t, err, row.want)
		})
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	require.Equal(t, "shop", h.outbox.Module())
	require.Equal(t, "till", h.consumer.Module())
	require.Equal(t, []model.State{model.Waiting, model.Retrying, model.Parked, model.Delivered}, model.States())
	h.consumer.Stop() // Stop is allowed without Start
	h.outbox.Stop()
}

func TestConsumerThatCannotSubscribe(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.build(t)
	h.startConsumer(t)
	second, err := delivery.NewConsumer(h.consumerParams())
	require.NoError(t, err)
	require.ErrorContains(t, second.Start(t.Context()), "run the router of till: ")
	h.consumer.Stop()
	require.NoError(t, h.local.Close())
	third, err := delivery.NewConsumer(h.consumerParams())
	require.NoError(t, err)
	require.ErrorContains(t, third.Start(t.Context()), "subscribe to till.ledger: closed")
}

func TestBacklogOfAGoneDisk(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.log = &faultyLog{eventLog: h.shop, backlog: func() error { return errors.New("the disk is gone") }}
	h.build(t)
	_, err := h.outbox.Backlog(t.Context())
	require.EqualError(t, err, "count the backlog of shop: the disk is gone")
}

func TestMetricsTwice(t *testing.T) {
	t.Parallel()
	r := prometheus.NewRegistry()
	_, err := delivery.NewMetrics(r)
	require.NoError(t, err)
	_, err = delivery.NewMetrics(r)
	require.Error(t, err)
}

// Deliveries wait for a subscriber that this program does not have.
func TestSubscriberOfAnotherRelease(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.subscribers = append(h.subscribers, contract.Subscriber{Name: "gone.away", Topics: []contract.AnyTopic{sold}})
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 1})
	h.subscribers = h.subscribers[:2]
	h.build(t)
	h.startOutbox(t)
	gone := "deliveries wait for a subscriber that this binary does not have"
	require.Eventually(t, func() bool { return len(h.logs.of(gone)) == 1 }, time.Minute, time.Millisecond)
	told := h.logs.of(gone)
	require.Equal(t, "gone.away", told[0].attrs["subscriber"])
	require.EqualValues(t, 1, told[0].attrs["deliveries"])
	n, err := h.outbox.Drop(t.Context(), model.Filter{Subscriber: "gone.away"})
	require.NoError(t, err)
	require.Equal(t, 1, n)
}
