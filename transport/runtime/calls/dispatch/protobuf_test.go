package dispatch_test

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/wiretype"
)

func TestProtobufKeepsNilAndEmptyApart(t *testing.T) {
	t.Parallel()
	sent := []*durationpb.Duration{nil, {}, {Seconds: 3}}
	codec := wiretype.ForCBOR(reflect.TypeOf(sent))
	var call bytes.Buffer
	require.NoError(t, codec.Marshal(&sent, &call))
	require.Equal(t, "83f640420803", hex.EncodeToString(call.Bytes()), "nodes of other releases expect this format")
	event, err := payload.Marshal(sent)
	require.NoError(t, err)
	require.JSONEq(t, `[null, "0s", "3s"]`, string(event))

	var inCall, inEvent []*durationpb.Duration
	require.NoError(t, codec.Unmarshal(call.Bytes(), &inCall))
	require.NoError(t, payload.Unmarshal(event, &inEvent))
	for _, received := range [][]*durationpb.Duration{inCall, inEvent} {
		require.Len(t, received, 3)
		require.Nil(t, received[0])
		require.NotNil(t, received[1])
		require.EqualValues(t, 3, received[2].GetSeconds())
	}
}

func TestProtobufNeedsANamedPointer(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, plain.Validate("r", reflect.TypeFor[[]durationpb.Duration]()), "r: a protobuf message must not be copied: use *durationpb.Duration")
	require.ErrorContains(t, plain.Validate("r", reflect.TypeFor[*struct{ *durationpb.Duration }]()), "r.Duration: a struct that embeds a protobuf message")
}
