package shape_test

import (
	"bytes"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/encoding/wiretype"
)

type (
	flatVisit struct {
		ID   int                  `json:"id"`
		At   time.Time            `json:"at"`
		From netip.Addr           `json:"from"`
		Stay *durationpb.Duration `json:"stay"`
		Tags []string             `json:"tags,omitempty"`
	}
	Visitor struct {
		ID int `json:"id"`
	}
	Details struct {
		At   time.Time            `json:"at"`
		From netip.Addr           `json:"from"`
		Stay *durationpb.Duration `json:"stay"`
		Tags []string             `json:"tags,omitempty"`
	}
	VisitParts struct {
		Visitor
		*Details
	}
)

func TestMovedFieldsChangeNoPayload(t *testing.T) {
	t.Parallel()
	const inJSON = `{"id":1,"at":"2001-01-01T00:00:00+02:00","from":"::1","stay":"3s","tags":["a"]}`
	var flat flatVisit
	require.NoError(t, payload.Unmarshal([]byte(inJSON), &flat))
	inCBOR := encodeCall(t, &flat)
	require.NoError(t, shape.Losses(contract.Contract{Topics: []contract.AnyTopic{contract.Topic[VisitParts]{Name: "visit"}}}))

	for _, moved := range []any{
		new(struct {
			Visitor
			Details
		}),
		new(VisitParts),
		new(struct{ *VisitParts }),
	} {
		visit := reflect.TypeOf(moved).Elem()
		require.NoError(t, plain.Validate("visit", visit))
		for _, e := range []shape.Encoding{shape.JSON, shape.CBOR} {
			require.Zero(t, shape.Compare(e.FieldsOf(reflect.TypeOf(flat)), e.FieldsOf(visit)), visit)
			require.Zero(t, shape.Compare(e.FieldsOf(visit), e.FieldsOf(reflect.TypeOf(flat))), visit)
		}

		asAFlowReads := shape.Origin{Removed: shape.JSON.FieldsOf(visit).Optional()}
		require.NoError(t, payload.Read([]byte(inJSON), moved, asAFlowReads))
		require.Equal(t, inCBOR, encodeCall(t, moved), visit)

		received := reflect.New(visit)
		require.NoError(t, wiretype.ForCBOR(visit).UnmarshalKnownFields(inCBOR, received.Interface()))
		again, err := payload.Marshal(received.Elem().Interface())
		require.NoError(t, err)
		require.JSONEq(t, inJSON, string(again), visit)
	}
}

func encodeCall(t *testing.T, pointer any) []byte {
	var data bytes.Buffer
	require.NoError(t, wiretype.ForCBOR(reflect.TypeOf(pointer).Elem()).Marshal(pointer, &data))
	return data.Bytes()
}

// TestRecordedFieldsOfEmbeddedStructs has the lists of release 0.5, which databases have recorded. Never change them.
func TestRecordedFieldsOfEmbeddedStructs(t *testing.T) {
	t.Parallel()
	require.Equal(t, shape.Fields{
		"": "object", ".id": "number:integer", ".at": "string:time?", ".from": "string?", ".stay": "opaque?", ".tags": "list?", ".tags[]": "string?",
	}, shape.JSON.FieldsOf(reflect.TypeFor[VisitParts]()))
	require.Equal(t, shape.Fields{"": "object", ".id": "number:integer"}, shape.CBOR.FieldsOf(reflect.TypeFor[struct {
		ID string `json:"id"`
		Visitor
	}]()))
}
