package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// runOlderTill runs a till of an earlier release, which knows another schema of sales and does not know repayments.
func (h *fixture) runOlderTill(t *testing.T) {
	t.Helper()
	type sale struct {
		Version string `json:"version"`
	}
	topic := contract.Topic[sale]{Name: "shop.sold", Schema: 3}
	s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{topic}}
	h.build(t)
	p := h.consumerParams()
	p.Declared = []contract.Subscriber{s}
	p.Subscriptions = []delivery.Subscription{delivery.Subscribe(s, delivery.On(topic, func(context.Context, sale) error { return nil }))}
	var err error
	h.consumer, err = delivery.NewConsumer(p)
	require.NoError(t, err)
	h.startConsumer(t)
	h.startOutbox(t)
}

// An event with a permanent error is parked at once.
func TestPermanentErrorParksAtOnce(t *testing.T) {
	for name, row := range map[string]struct {
		topic contract.Topic[sale]
		spoil func(*message.Message)
		want  string
	}{
		"a payload in another shape": {sold, nil, "decode shop.sold: json: cannot unmarshal number"},
		"a payload that is no JSON":  {sold, func(m *message.Message) { m.Payload = []byte("{") }, "unexpected end of JSON input"},
		"an unknown envelope": {
			sold, func(m *message.Message) { m.Metadata["specversion"] = "2.0" }, `specversion is "2.0", not 1.0`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
					for _, m := range messages {
						if row.spoil != nil {
							row.spoil(m)
						}
					}
					return h.local.Publish(topic, messages...)
				})
				h.runOlderTill(t)
				require.NoError(t, h.publish(t.Context(), row.topic, sale{Key: "a", Version: 1}))
				advance(saveTime)
				parked := h.entries(t, model.Parked)
				require.Len(t, parked, 1)
				require.Equal(t, 1, parked[0].Attempts)
				require.Contains(t, parked[0].Reason, "trying again is of no use")
				require.Contains(t, parked[0].Reason, row.want)
			})
		})
	}
}

// Events of a later release wait for the upgrade of the subscriber's node, and then take effect.
func TestEventsOfALaterRelease(t *testing.T) {
	testenv.Slow(t)
	for name, row := range map[string]struct {
		// knows is the schema of sales that till knows.
		knows int
		topic contract.Topic[sale]
		want  string
	}{
		"an unknown topic": {3, repaid, "shop.repaid waits: subscriber till.ledger of release 0.2.0 has no handler for it, so finish the deploy or drop the event"},
		"a higher schema":  {2, sold, "shop.sold (schema 3 of release 0.9.0) waits for an upgrade: subscriber till.ledger of release 0.2.0 knows schema 2"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.build(t)
				now := h.consumer
				p := h.consumerParams()
				known := sold
				known.Schema = row.knows
				s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{known}}
				p.Declared, p.Release = []contract.Subscriber{s}, "0.2.0"
				p.Subscriptions = []delivery.Subscription{delivery.Subscribe(s, delivery.On(known, h.post))}
				var err error
				h.consumer, err = delivery.NewConsumer(p)
				require.NoError(t, err)
				h.startConsumer(t)
				h.startOutbox(t)
				require.NoError(t, h.publish(t.Context(), row.topic, sale{Key: "a", Version: 1}))
				advance(2 * time.Hour)
				require.Empty(t, h.postings(t))
				waiting := h.entries(t, model.Waiting)
				require.Len(t, waiting, 1, "neither parked nor handled")
				require.Zero(t, waiting[0].Attempts)
				require.ErrorContains(t, h.logs.of("subscriber returned an error")[0].attrs["err"].(error), row.want)

				h.consumer.Stop()
				h.consumer = now
				h.startConsumer(t)
				advance(2 * time.Minute)
				require.Empty(t, h.entries(t, model.Waiting))
				require.Len(t, h.postings(t), 1)
			})
		})
	}
}

// A thousand events that wait for an upgrade block no other key.
func TestEventsOfALaterReleaseBlockNoOtherKey(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		p := h.consumerParams()
		s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}}
		p.Declared = []contract.Subscriber{s}
		p.Subscriptions = []delivery.Subscription{delivery.Subscribe(s, delivery.On(sold, h.post))}
		var err error
		h.consumer, err = delivery.NewConsumer(p)
		require.NoError(t, err)
		h.startConsumer(t)
		h.startOutbox(t)
		for i := range 1000 {
			require.NoError(t, h.publish(t.Context(), repaid, sale{Key: fmt.Sprint("later-", i), Version: 1}))
		}
		advance(10 * time.Minute)
		for i := range 10 {
			h.sell(t, sale{Key: fmt.Sprint("now-", i), Version: 1})
			advance(time.Second)
			require.Len(t, h.postings(t), i+1)
		}
		require.Len(t, h.entries(t, model.Waiting), 1000)
	})
}

// Unknown fields are ignored, because the publisher may run a newer release.
func TestUnknownFieldsAreIgnored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.run(t)
		fact := sold.Fact(sale{Key: "a", Version: 1})
		fact.Event = map[string]any{"key": "a", "version": 1, "colour": "red"}
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error { return h.outbox.Publish(ctx, fact) }))
		advance(saveTime)
		require.Len(t, h.postings(t), 1)
	})
}

// A panic counts as an attempt. Its stack appears only in the log of the subscriber's node.
func TestPanic(t *testing.T) {
	for name, handler := range map[string]func(func(context.Context, sale) error) delivery.Handler{
		"in the handler": func(fn func(context.Context, sale) error) delivery.Handler { return delivery.On(sold, fn) },
		"in its preparation": func(fn func(context.Context, sale) error) delivery.Handler {
			return delivery.OnPrepared(sold, fn, ignore)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.runWithHandler(t, handler(func(context.Context, sale) error { panic("no paper") }))
				h.sell(t, sale{Key: "a", Version: 1})
				advance(saveTime)
				entry := h.entries(t, model.Retrying)[0]
				require.Equal(t, 1, entry.Attempts)
				require.Contains(t, entry.Reason, "no paper")
				require.NotContains(t, entry.Reason, "goroutine")
				require.NotContains(t, entry.Reason, ".go:")
				told := h.logs.of("subscriber returned an error")
				require.ErrorContains(t, told[0].attrs["err"].(error), "refusal_test.go:")
				require.Empty(t, h.postings(t))
			})
		})
	}
}

// runWithHandler runs a till with a single handler, for sales.
func (h *fixture) runWithHandler(t *testing.T, handler delivery.Handler) {
	t.Helper()
	h.runSubscriber(t, contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}}, handler)
}

// runSubscriber is like only, with a given declaration of the subscriber.
func (h *fixture) runSubscriber(t *testing.T, s contract.Subscriber, handlers ...delivery.Handler) {
	t.Helper()
	h.build(t)
	p := h.consumerParams()
	p.Declared, p.Subscriptions = []contract.Subscriber{s}, []delivery.Subscription{delivery.Subscribe(s, handlers...)}
	var err error
	h.consumer, err = delivery.NewConsumer(p)
	require.NoError(t, err)
	if h.stopTimeout > 0 {
		h.consumer.SetStopTimeout(h.stopTimeout)
	}
	h.startConsumer(t)
	h.startOutbox(t)
}

// A preparation never ends by itself.
func TestHandlerTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Timeout = 3 * time.Second
		h.runWithHandler(t, delivery.OnPrepared(sold, func(ctx context.Context, _ sale) error {
			<-ctx.Done()
			return ctx.Err()
		}, ignore))
		h.sell(t, sale{Key: "a", Version: 1})
		advance(3*time.Second - time.Millisecond)
		require.Empty(t, h.entries(t, model.Retrying))
		advance(saveTime)
		entry := h.entries(t, model.Retrying)[0]
		require.Equal(t, 1, entry.Attempts)
		require.Equal(t, "the job takes longer than delivery.timeout (3s): declare a Timeout for the subscriber: context deadline exceeded", entry.Reason)
	})
}

// A handler ignores its timeout. The relay gives up, which counts as an attempt, and the effect still happens once.
func TestHandlerThatDoesNotRespond(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Timeout = 3 * time.Second
		let := make(chan struct{})
		h.handle = func(ctx context.Context, s sale) error {
			<-let
			return h.post(ctx, s)
		}
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(8*time.Second + saveTime) // five seconds of grace
		entry := h.entries(t, model.Retrying)[0]
		require.Equal(t, 1, entry.Attempts)
		require.Contains(t, entry.Reason, "the subscriber did not respond in time")
		close(let)
		advance(time.Minute)
		require.Len(t, h.postings(t), 1)
		require.Empty(t, h.entries(t, model.Retrying))
	})
}

// A plain watermill handler nacks without a reason.
func TestForeignHandler(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		messages, err := h.local.Subscribe(ctx, ledger.Name)
		require.NoError(t, err)
		go func() {
			for m := range messages {
				m.Nack()
			}
		}()
		h.startOutbox(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		entry := h.entries(t, model.Retrying)[0]
		require.Equal(t, 1, entry.Attempts)
		require.Empty(t, entry.Reason)
	})
}

// A reason is cut to one short line, and not within a multi-byte character.
func TestReasonIsShort(t *testing.T) {
	testenv.Slow(t)
	for _, text := range []string{strings.Repeat("ü", 1000), "x" + strings.Repeat("ü", 1000), "\xff\xfe" + strings.Repeat("x", 2000)} {
		t.Run(fmt.Sprintf("%.2q", text), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.handle = func(context.Context, sale) error { return errors.New(text) }
				h.run(t)
				h.sell(t, sale{Key: "a", Version: 1})
				advance(saveTime)
				reason := h.entries(t, model.Retrying)[0].Reason
				require.LessOrEqual(t, len(reason), model.MaxReasonLength)
				require.GreaterOrEqual(t, len(reason), model.MaxReasonLength-2)
				require.True(t, utf8.ValidString(reason))
			})
		})
	}
}

// A business error counts as an attempt like any other.
func TestBusinessErrorIsARefusal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.handle = func(context.Context, sale) error {
			return status.New(status.Conflict, "closed", "the books are closed")
		}
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Equal(t, "closed: the books are closed", h.entries(t, model.Retrying)[0].Reason)
	})
}
