package events_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"holon/transport/events"
)

// legacyTransport is a transport to a node of release 0.1. That node accepts only arrays, handles a higher schema as if it knew it, and
// permanently rejects an unknown topic.
type legacyTransport struct {
	*fakeTransport
	t *testing.T
	// unknown is the topic that the node does not know.
	unknown string
}

func (r legacyTransport) Carry(context.Context, string, []byte, func([]byte) error) error {
	return events.ErrFirstRelease
}

func (r legacyTransport) CarryFirst(ctx context.Context, subscriber string, batch []byte, onResponse func([]byte) error) error {
	var parcels []struct {
		_        struct{} `cbor:",toarray"`
		ID       string
		Metadata map[string]string
		Payload  []byte
	}
	require.NoError(r.t, cbor.Unmarshal(batch, &parcels))
	type respond struct {
		_               struct{} `cbor:",toarray"`
		Verdict, Reason string
	}
	for _, p := range parcels {
		require.Equal(r.t, "1", p.Metadata["schemaversion"])
		if p.Metadata["type"] == r.unknown {
			require.Len(r.t, parcels, 1)
			raw, err := cbor.Marshal([]respond{{Verdict: "hopeless", Reason: "trying again is of no use: subscriber " + subscriber +
				" does not know topic " + r.unknown}})
			require.NoError(r.t, err)
			return onResponse(raw)
		}
	}
	var reply bytes.Buffer
	if err := r.there.Receive(ctx, subscriber, batch, &reply); err != nil {
		return err
	}
	var answers []respond
	require.NoError(r.t, cbor.Unmarshal(reply.Bytes(), &answers))
	require.Len(r.t, answers, len(parcels))
	return onResponse(reply.Bytes())
}

// A node of release 0.1 gets the events that it understands, in the legacy format. The others wait for its upgrade.
func TestNodesOfTheFirstRelease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		first := sold
		first.Schema = 1
		fact := first.Fact(sale{Key: "a", Version: 1})
		h.publisher = events.NewDirect(events.NewLocal(), legacyTransport{&fakeTransport{there: h.local}, t, ""})
		h.run(t)
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error { return h.outbox.Publish(ctx, fact) }))
		h.sell(t, sale{Key: "b", Version: 1}) // in a later schema
		advance(time.Hour)
		got := h.postings(t)
		require.Len(t, got, 1)
		require.Equal(t, "a", got[0].Key)
		waiting := h.entries(t, events.Waiting)
		require.Len(t, waiting, 1)
		require.Zero(t, waiting[0].Attempts)
	})
}

func TestTopicThatTheFirstReleaseDoesNotKnow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		first := repaid
		first.Schema = 1
		fact := first.Fact(sale{Key: "a", Version: 1})
		h.publisher = events.NewDirect(events.NewLocal(), legacyTransport{&fakeTransport{there: h.local}, t, "shop.repaid"})
		h.run(t)
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error { return h.outbox.Publish(ctx, fact) }))
		advance(time.Hour)
		require.Empty(t, h.entries(t, events.Parked))
		require.Len(t, h.entries(t, events.Waiting), 1)
	})
}
