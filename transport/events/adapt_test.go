package events_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// TestPlainValues passes the constructors values with only the required methods. Events still arrive, and a warning names the missing
// features.
func TestPlainValues(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const asking = "catching up a new subscriber; the comparison after a restore"
	for name, c := range map[string]struct {
		change  func(*events.OutboxParams, *events.ConsumerParams)
		without string
	}{
		"holon's own": {change: func(*events.OutboxParams, *events.ConsumerParams) {}},
		"wrappers that embed": {change: func(o *events.OutboxParams, in *events.ConsumerParams) {
			local := in.Source.(*events.Local)
			o.Publisher, in.Source = struct{ *events.Direct }{events.NewDirect(local, nil)}, struct{ *events.Local }{local}
		}},
		"publisher": {without: asking, change: func(o *events.OutboxParams, _ *events.ConsumerParams) {
			o.Publisher = struct{ message.Publisher }{o.Publisher}
		}},
		"log": {without: asking + "; timers", change: func(o *events.OutboxParams, _ *events.ConsumerParams) {
			o.Store = struct{ events.Log }{o.Store}
		}},
		"source": {without: asking, change: func(_ *events.OutboxParams, in *events.ConsumerParams) {
			in.Source = struct{ message.Subscriber }{in.Source}
		}},
		"inbox": {
			without: "catching up a new subscriber; the check that a job is not prepared twice; the comparison after a restore",
			change:  func(_ *events.OutboxParams, in *events.ConsumerParams) { in.Inbox = struct{ events.Inbox }{in.Inbox} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.subscribers = []contract.Subscriber{mirror}
				h.build(t)
				h.sell(t, sale{Key: "before the subscriber was known", Version: 1}) // at the same instant at which the subscriber begins to listen
				h.subscribers = []contract.Subscriber{ledger, mirror}
				out, in := h.outboxParams(), h.consumerParams()
				c.change(&out, &in)
				var err error
				h.outbox, err = events.NewOutbox(out)
				require.NoError(t, err)
				h.consumer, err = events.NewConsumer(in)
				require.NoError(t, err)
				h.startConsumer(t)
				h.startOutbox(t)
				h.sell(t, sale{Key: "a", Version: 1})
				advance(saveTime)

				warnings := h.logs.of("events are delivered without some features")
				if c.without == "" {
					require.Len(t, h.postings(t), 2, "the subscriber has caught up")
					require.Empty(t, warnings)
					return
				}
				require.Len(t, h.postings(t), 1)
				require.Len(t, warnings, 1)
				require.Equal(t, c.without, warnings[0].attrs["without"])
			})
		})
	}
}

// An inbox without checkpoints is still reconciled, from a checkpoint in memory. An inbox that cannot be compared says so.
func TestPartialInboxResponds(t *testing.T) {
	type listening struct {
		events.Inbox
		events.Listener
	}
	for name, canCompare := range map[string]bool{"without checkpoints": true, "without comparison": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.build(t)
				s, p := ledger, h.consumerParams()
				s.Forgets = true
				forget := events.Forget(func(context.Context, []string) error { return nil })
				p.Declared = []contract.Subscriber{s}
				p.Subscriptions = []events.Subscription{events.Subscribe(s, events.On(sold, h.post), events.On(repaid, h.post), forget)}
				if p.Inbox = (listening{h.till, h.till}); canCompare {
					p.Inbox = struct {
						listening
						events.ComparedInbox
					}{listening{h.till, h.till}, h.till}
				}
				var err error
				h.consumer, err = events.NewConsumer(p)
				require.NoError(t, err)
				h.startConsumer(t)
				h.startOutbox(t)
				h.sell(t, sale{Key: "a", Version: 1})
				advance(2 * relay.RecheckInterval)

				resp, err := h.local.Ask(t.Context(), s.Name, events.ReconcileRequest{HandledAfter: new("")})
				require.NoError(t, err)
				require.Len(t, h.postings(t), 1)
				if !canCompare {
					require.Zero(t, resp)
					return
				}
				require.NotEmpty(t, resp.Run)
				require.Equal(t, events.ReconcileResponse{Run: resp.Run, Known: h.sales(t)[0].ID}, resp)

				_, err = h.local.Ask(t.Context(), s.Name, events.ReconcileRequest{Forget: []string{"a"}})
				require.NoError(t, err)
				corrected, err := h.local.Ask(t.Context(), s.Name, events.ReconcileRequest{})
				require.NoError(t, err)
				require.Equal(t, resp.Run, corrected.Run, "a correction causes no second comparison")
			})
		})
	}
}

// listingSubscriber is a Publisher whose subscriber can list its handled events. It counts the requests for that list.
type listingSubscriber struct {
	events.Publisher
	requests, listRequests atomic.Int32
}

func (s *listingSubscriber) Ask(_ context.Context, _ string, req events.ReconcileRequest) (events.ReconcileResponse, error) {
	s.requests.Add(1)
	if req.HandledAfter != nil {
		s.listRequests.Add(1)
	}
	return events.ReconcileResponse{Run: "first", Lists: true}, nil
}

func TestLogWithoutCheckpointsRequestsNoList(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		s := &listingSubscriber{Publisher: h.local}
		h.log, h.publisher = struct{ events.Store }{h.shop}, s
		h.run(t)
		advance(relay.RecheckInterval)
		require.Positive(t, s.requests.Load())
		require.Zero(t, s.listRequests.Load())
	})
}
