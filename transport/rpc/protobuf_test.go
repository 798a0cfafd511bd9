package rpc_test

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"holon/transport/contract"
	"holon/transport/internal/wiretype"
	"holon/transport/payload"
)

func TestProtobufKeepsNilAndEmptyApart(t *testing.T) {
	t.Parallel()
	sent := []*durationpb.Duration{nil, {}, {Seconds: 3}}
	converter := wiretype.ForCBOR(reflect.TypeOf(sent))
	wireValue, err := converter.Encode(reflect.ValueOf(sent))
	require.NoError(t, err)
	call, err := cbor.Marshal(wireValue)
	require.NoError(t, err)
	require.Equal(t, "83f640420803", hex.EncodeToString(call), "nodes of other releases expect this format")
	event, err := payload.Marshal(sent)
	require.NoError(t, err)
	require.JSONEq(t, `[null, "0s", "3s"]`, string(event))

	var inCall, inEvent []*durationpb.Duration
	require.NoError(t, converter.Decode(call, &inCall, cbor.Unmarshal))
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
	require.ErrorContains(t, contract.ValidatePlain("r", reflect.TypeFor[[]durationpb.Duration]()), "r: a protobuf message must not be copied: use *durationpb.Duration")
	require.ErrorContains(t, contract.ValidatePlain("r", reflect.TypeFor[*struct{ *durationpb.Duration }]()), "r.Duration: a struct that embeds a protobuf message")
}
