package bus

import (
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// Messages travel to another node in a batchRequest, and their results return in a batchResponse. Both are CBOR maps with integer
// keys, so a new release can add fields that older releases ignore.

// batchFormatVersion is the version that this release writes, and the newest that it reads. An optional field needs no new version.
const batchFormatVersion = 1

type (
	batchRequest struct {
		batchHeader
		Messages []wireMessage `cbor:"2,keyasint"`
		// Reconcile carries a request to compare the subscriber with the event log after a restore. It is set only in a batch without
		// messages.
		Reconcile *model.ReconcileRequest `cbor:"4,keyasint,omitempty"`
	}
	// batchHeader is the same in every format version, so a node can read the header even if it cannot decode the rest of the batch.
	batchHeader struct {
		Format int `cbor:"1,keyasint"`
		// Release is the sender's release, or empty if that is unknown.
		Release string `cbor:"3,keyasint,omitempty"`
	}
	wireMessage struct {
		ID       string            `cbor:"1,keyasint"`
		Metadata map[string]string `cbor:"2,keyasint"`
		Payload  []byte            `cbor:"3,keyasint"`
		// Successors has the messages of model.Successors.
		Successors []wireMessage `cbor:"4,keyasint,omitempty"`
	}
	batchResponse struct {
		Results []messageResult `cbor:"1,keyasint"`
		// ListeningFor says for how many microseconds the subscriber has been subscribed to each topic. It is set in the response to
		// an empty batch.
		ListeningFor map[string]int64 `cbor:"2,keyasint,omitempty"`
		// Reconcile is the subscriber's response to the request in batchRequest.Reconcile.
		Reconcile *model.ReconcileResponse `cbor:"3,keyasint,omitempty"`
	}
	// messageResult is the subscriber's response to one message. Its field Verdict names the kind of failure, and is empty if the
	// message was acknowledged.
	messageResult struct {
		Verdict string `cbor:"1,keyasint,omitempty"`
		Reason  string `cbor:"2,keyasint,omitempty"`
		// JobRunning means that the event is still being handled in the background. The field Verdict then has VerdictPostponed.
		JobRunning bool `cbor:"3,keyasint,omitempty"`
		// JobQueued is set in addition to JobRunning if the handling has not started yet, because the subscriber is at its concurrency
		// limit.
		JobQueued bool `cbor:"4,keyasint,omitempty"`
		// Successors counts the successors that were committed with an acknowledged message.
		Successors uint32 `cbor:"5,keyasint,omitempty"`
	}
)

func newBatch(messages []*message.Message) batchRequest {
	b := batchRequest{batchHeader: batchHeader{Format: batchFormatVersion}, Messages: toWireMessages(messages)}
	if len(messages) > 0 {
		b.Release = messages[0].Metadata[model.AttrRelease]
	}
	return b
}

func toWireMessages(messages []*message.Message) []wireMessage {
	encoded := make([]wireMessage, len(messages))
	for i, m := range messages {
		encoded[i] = wireMessage{ID: m.UUID, Metadata: m.Metadata, Payload: m.Payload}
		if s := model.SuccessorsOf(m.Context()); s != nil {
			encoded[i].Successors = toWireMessages(s.Messages)
		}
	}
	return encoded
}

// decodeBatch decodes a batch from another node. A batch in a newer format fails with Unavailable, so that the sender repeats it
// until this node is upgraded.
func decodeBatch(raw []byte) (_ []*message.Message, _ *model.ReconcileRequest, err error) {
	var b batchRequest
	if err = decodeCBOR(raw, &b); err != nil || b.Format > batchFormatVersion {
		var header batchHeader // the header can be decoded even if the rest cannot
		if decodeCBOR(raw, &header) == nil && header.Format > batchFormatVersion {
			return nil, nil, status.New(status.Unavailable, "later_release", "the batch%s has format %d, and the subscriber's node reads %d: it waits until that is upgraded",
				model.ReleaseSuffixForError(header.Release), header.Format, batchFormatVersion)
		}
	}
	if err != nil {
		return nil, nil, status.New(status.Malformed, "", "the batch cannot be read").WithCause(err)
	}
	return fromWireMessages(b.Messages), b.Reconcile, nil
}

func fromWireMessages(encoded []wireMessage) []*message.Message {
	messages := make([]*message.Message, len(encoded))
	for i, p := range encoded {
		messages[i] = message.NewMessage(p.ID, p.Payload)
		if p.Metadata != nil {
			messages[i].Metadata = p.Metadata
		}
		if len(p.Successors) > 0 {
			model.AttachSuccessors(messages[i], fromWireMessages(p.Successors))
		}
	}
	return messages
}

// decodeMode limits the size of what a peer can make this node decode. A valid batch has few messages and few attributes.
// Release 0.6 sends keys that are not UTF-8.
var decodeMode = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxNestedLevels: 6, MaxArrayElements: 4096, MaxMapPairs: 64, UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	if err != nil {
		panic(err) // cannot happen, because the options are constant
	}
	return mode
}()

func decodeCBOR(raw []byte, into any) error {
	if err := decodeMode.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("decode: %w", err)
	}
	return nil
}
