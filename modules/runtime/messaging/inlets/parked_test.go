package inlets

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestStoredFormatOfParkedMessages reads a payload as the first release with this format wrote it.
func TestStoredFormatOfParkedMessages(t *testing.T) {
	t.Parallel()
	inlet, m, err := decodeParkedMessage([]byte("parked message: attribute.type=paid&content_type=a%2Fb&header.id=%FF&id=1&inlet=bank&key=k&quoted=true&tombstone=true\n" + `"\x00{}"`))
	require.NoError(t, err)
	require.Equal(t, "bank", inlet)
	require.Equal(t, broker.Message{
		ID: "1", Key: "k", ContentType: "a/b", Attributes: map[string]string{"type": "paid"}, Headers: map[string]string{"id": "\xff"}, Body: []byte("\x00{}"), Tombstone: true,
	}, m)
}

func TestParkedMessageKeepsItsPosition(t *testing.T) {
	t.Parallel()
	const payload = "parked message: inlet=bank&position=12\n{}"
	require.Equal(t, payload, string(encodeParkedMessage("bank", broker.Message{Body: []byte("{}"), Position: 12})))
	_, m, err := decodeParkedMessage([]byte(payload))
	require.NoError(t, err)
	require.EqualValues(t, 12, m.Position)
}

func TestRetryOfAMessageThatCannotBeConverted(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for reason, payload := range map[string][]byte{
		"only the beginning of the message was kept": encodeParkedMessage("bank", broker.Message{Body: make([]byte, maxParkedBytes+1)}),
		"configure inlets.bank again":                encodeParkedMessage("bank", broker.Message{}),
		"cannot be read":                             []byte(parkedPrefix + "quoted=true\nx"),
	} {
		isParked, err := writersByInlet{}.retryIfParked(t.Context(), &model.Event{Data: payload})
		require.True(t, isParked)
		require.ErrorContains(t, err, reason)
	}
}

func FuzzParkedMessage(f *testing.F) {
	f.Add("1", "k\n", "name", []byte("{\n"))
	f.Add("&", "\xff", "=", []byte("\"\xff\x00"))
	f.Fuzz(func(t *testing.T, id, key, name string, body []byte) {
		_, _, _ = decodeParkedMessage(body) // must not panic
		m := broker.Message{ID: id, Key: key, Headers: map[string]string{name: key}, Attributes: map[string]string{key: name}, Body: append([]byte{}, body...)}
		payload := encodeParkedMessage("bank", m)
		require.True(t, utf8.Valid(payload) && !json.Valid(payload))
		_, again, err := decodeParkedMessage(payload)
		require.NoError(t, err)
		require.Equal(t, m, again)
	})
}
