package delivery_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/formatstest"
)

// TestFormatOfBatches decodes a recorded batch and its response, and responds in the same format.
func TestFormatOfBatches(t *testing.T) {
	t.Parallel()
	kept := formatstest.LoadMessagesOfRelease(t, "48771b5")
	local := bus.NewLocal()
	defer local.Close()
	in, err := local.Subscribe(t.Context(), "till.ledger")
	require.NoError(t, err)
	got := make(chan *model.Event, 1)
	go func() {
		m := <-in
		e, _, _ := model.FromMessage(m)
		got <- e
		m.Ack()
	}()
	var reply bytes.Buffer
	require.NoError(t, local.ReceiveFrom(t.Context(), "till.ledger", anyModule, kept["batch"], &reply))
	e := <-got
	require.Equal(t, []any{"shop.sold", "a", int64(4), 1, `{"key":"a","version":4}`}, []any{e.Topic, e.Key, e.Version, e.Schema, string(e.Data)})
	require.Equal(t, []byte{0xa1, 0x01, 0x81, 0xa0}, reply.Bytes(), "a map with an array of an empty map")

	direct := bus.NewDirect(bus.NewLocal(), cannedResponse(kept["answers"]))
	var partial *model.PartialError
	require.ErrorAs(t, direct.Publish("till.ledger", message.NewMessage("1", nil), message.NewMessage("2", nil)), &partial)
	require.Equal(t, []error{nil, model.NewRefusedError("refused", "closed: the books are closed")}, partial.Errs)
}

// TestFormatOfSuccessors decodes a message that carries the next event of its key, and responds that both were committed.
func TestFormatOfSuccessors(t *testing.T) {
	t.Parallel()
	kept, local := formatstest.LoadMessagesOfRelease(t, "e79b566e"), bus.NewLocal()
	defer local.Close()
	in, err := local.Subscribe(t.Context(), "till.ledger")
	require.NoError(t, err)
	got := make(chan []byte, 1)
	go func() {
		m := <-in
		successors := model.SuccessorsOf(m.Context())
		successors.Committed.Store(1)
		got <- successors.Messages[0].Payload
		m.Ack()
	}()
	var reply bytes.Buffer
	require.NoError(t, local.ReceiveFrom(t.Context(), "till.ledger", anyModule, kept["batch"], &reply))
	require.JSONEq(t, `{"key":"a","version":5}`, string(<-got))
	require.Equal(t, kept["answers"], reply.Bytes())
}

// cannedResponse is a transport that returns the same response to every batch.
type cannedResponse []byte

func (cannedResponse) Instances(string) []string { return nil }

func (r cannedResponse) Send(_ context.Context, _, _ string, _ []byte, onResponse func([]byte) error) error {
	return onResponse(r)
}
