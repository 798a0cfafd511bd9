package delivery_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
)

func TestAttributesReachOnlyTheHandler(t *testing.T) {
	t.Parallel()
	var got, afterCall map[string]string
	watcher := delivery.Watch(sold, func(ctx context.Context, _ sale) {
		got, afterCall = events.AttributesOf(ctx), events.AttributesOf(callctx.WithCause(ctx, ""))
	})
	handle := func(cause string) {
		require.NoError(t, watcher.Call(callctx.WithCause(t.Context(), "an-event"), &model.Event{Cause: cause, Data: []byte("{}")}))
	}

	handle(`inlet bank: id "1"` + "\nid=1&subject=users%2F7") // as the event log stores it
	require.Equal(t, map[string]string{"id": "1", "subject": "users/7"}, got)
	require.Nil(t, afterCall, "a module on another node would not get them either")

	handle(causeWithAttributes("", map[string]string{"type": "paid", "empty": "", "long": strings.Repeat("x", 40<<10), "longest": strings.Repeat("x", 41<<10)}))
	require.Equal(t, map[string]string{"type": "paid", "long": strings.Repeat("x", 40<<10)}, got)

	handle("an-earlier-event")
	require.Nil(t, got)
}

func TestBadMessageOfAnEarlierReleaseReachesNoHandler(t *testing.T) {
	t.Parallel()
	err := delivery.Watch(sold, nil).Call(t.Context(), &model.Event{Data: []byte("bad message: the data is not JSON\n<xml>")})
	require.ErrorIs(t, err, model.ErrPermanent)
	require.ErrorContains(t, err, "drop this event, and have its message sent again: the data is not JSON")
}

func TestContextValuesAreNoAttributes(t *testing.T) {
	t.Parallel()
	handle := func(cause string) (tenant int, attributes map[string]string) {
		require.NoError(t, delivery.Watch(sold, func(ctx context.Context, _ sale) {
			tenant, _ = contract.ContextValue[int]{Name: "tenant"}.Of(ctx)
			attributes = events.AttributesOf(ctx)
		}).Call(t.Context(), &model.Event{Cause: cause, Data: []byte("{}")}))
		return tenant, attributes
	}
	tenant, attributes := handle("an-earlier-event\n\ntenant=7") // as the event log stores it
	require.Equal(t, 7, tenant)
	require.Nil(t, attributes)

	sent := map[string]string{"\ntenant": "7", "tenant": "7", "x": "\n\ntenant=7"}
	tenant, attributes = handle(causeWithAttributes("inlet bank", sent))
	require.Zero(t, tenant)
	require.Equal(t, sent, attributes)
}

func causeWithAttributes(cause string, attributes map[string]string) string {
	var e model.Event
	model.SetEnvelope(&e, model.Envelope{Cause: cause, Attributes: model.EncodeAttributes(attributes)})
	return e.Cause
}
