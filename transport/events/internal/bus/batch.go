package bus

import (
	"fmt"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"

	"holon/transport/events/internal/model"
	"holon/transport/status"
)

// Messages cross to other nodes in batches, and what became of them comes back in answers. Both are CBOR maps with numbers for
// keys, so that a release may add fields that others do not know. Release 0.1 reads and writes arrays, to which
// nothing can be added: its nodes are told of by their Carrier, and are spoken to in that form.

// batchFormatVersion is the newest format of batches that is read, and the one written. Fields that may be missed make no new one.
const batchFormatVersion = 1

type (
	batchRequest struct {
		batchHeader
		Messages []wireMessage `cbor:"2,keyasint"`
		// Reconcile is for the subscriber's side, in a batch without messages.
		Reconcile *model.ReconcileRequest `cbor:"4,keyasint,omitempty"`
	}
	// batchHeader is the same in every format.
	batchHeader struct {
		Format int `cbor:"1,keyasint"`
		// Release is the sender's, "" where it is not known.
		Release string `cbor:"3,keyasint,omitempty"`
	}
	wireMessage struct {
		ID       string            `cbor:"1,keyasint"`
		Metadata map[string]string `cbor:"2,keyasint"`
		Payload  []byte            `cbor:"3,keyasint"`
	}
	batchResponse struct {
		Results []messageResult `cbor:"1,keyasint"`
		// ListeningFor is for how long the subscriber has listened to each topic, in microseconds; told in answer to a batch without messages.
		ListeningFor map[string]int64 `cbor:"2,keyasint,omitempty"`
		// Reconcile is told in answer to a question.
		Reconcile *model.ReconcileResponse `cbor:"3,keyasint,omitempty"`
	}
	// messageResult is what became of a message; no verdict means that it was acknowledged.
	messageResult struct {
		Verdict string `cbor:"1,keyasint,omitempty"`
		Reason  string `cbor:"2,keyasint,omitempty"`
		// JobRunning turns "not now" into the verdict working, which earlier releases would count as an attempt.
		JobRunning bool `cbor:"3,keyasint,omitempty"`
		// JobQueued turns working into the verdict queued.
		JobQueued bool `cbor:"4,keyasint,omitempty"`
	}
)

// The same messages in release 0.1.
type (
	legacyMessage struct {
		_        struct{} `cbor:",toarray"`
		ID       string
		Metadata map[string]string
		Payload  []byte
	}
	legacyResult struct {
		_               struct{} `cbor:",toarray"`
		Verdict, Reason string
	}
)

// isLegacyFormat reports whether a batch or an answer is of the first form: an array, which is CBOR's major type 4.
func isLegacyFormat(raw []byte) bool { return len(raw) > 0 && raw[0]>>5 == 4 }

func encodeBatch(messages []*message.Message) ([]byte, error) {
	b := batchRequest{batchHeader: batchHeader{Format: batchFormatVersion}, Messages: make([]wireMessage, len(messages))}
	if len(messages) > 0 {
		b.Release = messages[0].Metadata[model.AttrRelease]
	}
	for i, m := range messages {
		b.Messages[i] = wireMessage{ID: m.UUID, Metadata: m.Metadata, Payload: m.Payload}
	}
	return cbor.Marshal(b)
}

func encodeReconcileRequest(q model.ReconcileRequest) ([]byte, error) {
	return cbor.Marshal(batchRequest{batchHeader: batchHeader{Format: batchFormatVersion}, Messages: []wireMessage{}, Reconcile: &q})
}

// decodeReconcileRequest returns the question in a batch that decodeBatch has read, nil for none.
func decodeReconcileRequest(raw []byte) *model.ReconcileRequest {
	var b struct {
		ReconcileRequest *model.ReconcileRequest `cbor:"4,keyasint"`
	}
	if isLegacyFormat(raw) || decodeCBOR(raw, &b) != nil {
		return nil
	}
	return b.ReconcileRequest
}

func encodeLegacyBatch(messages []*message.Message) ([]byte, error) {
	encoded := make([]legacyMessage, len(messages))
	for i, m := range messages {
		encoded[i] = legacyMessage{ID: m.UUID, Metadata: m.Metadata, Payload: m.Payload}
	}
	return cbor.Marshal(encoded)
}

// decodeBatch reads either form. One of a later format is not now's business: it comes again when this node is upgraded.
func decodeBatch(raw []byte) ([]*message.Message, error) {
	var b batchRequest
	var err error
	if isLegacyFormat(raw) {
		var encoded []legacyMessage
		err = decodeCBOR(raw, &encoded)
		for _, p := range encoded {
			b.Messages = append(b.Messages, wireMessage{ID: p.ID, Metadata: p.Metadata, Payload: p.Payload})
		}
	} else if err = decodeCBOR(raw, &b); err != nil || b.Format > batchFormatVersion {
		var header batchHeader // which can be read where the rest cannot
		if decodeCBOR(raw, &header) == nil && header.Format > batchFormatVersion {
			return nil, status.New(status.Unavailable, "later_release", "the batch%s has format %d, and the subscriber's node reads %d: it waits until that is upgraded",
				model.ReleaseSuffix(header.Release), header.Format, batchFormatVersion)
		}
	}
	if err != nil {
		return nil, status.New(status.Malformed, "", "the batch cannot be read").WithCause(err)
	}
	messages := make([]*message.Message, len(b.Messages))
	for i, p := range b.Messages {
		messages[i] = message.NewMessage(p.ID, p.Payload)
		if p.Metadata != nil {
			messages[i].Metadata = p.Metadata
		}
	}
	return messages, nil
}

// encodeResponse writes them in the form that the batch had.
func encodeResponse(resp batchResponse, legacy bool) ([]byte, error) {
	if !legacy {
		return cbor.Marshal(resp)
	}
	out := make([]legacyResult, len(resp.Results))
	for i, result := range resp.Results {
		if result.Verdict == string(model.VerdictNeedsUpgrade) {
			result.Verdict = string(model.VerdictPostponed) // the only one that they know for it
		}
		out[i] = legacyResult{Verdict: result.Verdict, Reason: result.Reason}
	}
	return cbor.Marshal(out)
}

// decodeResponse reads either form.
func decodeResponse(raw []byte) (resp batchResponse, err error) {
	if !isLegacyFormat(raw) {
		return resp, decodeCBOR(raw, &resp)
	}
	var legacy []legacyResult
	err = decodeCBOR(raw, &legacy)
	for _, result := range legacy {
		if result.Verdict == string(model.VerdictPermanent) && strings.Contains(result.Reason, legacyUnknownTopic) {
			result.Verdict = string(model.VerdictNeedsUpgrade)
		}
		resp.Results = append(resp.Results, messageResult{Verdict: result.Verdict, Reason: result.Reason})
	}
	return resp, err
}

// legacyUnknownTopic is in the words with which nodes of 0.1 refuse a topic for good that only later releases know.
const legacyUnknownTopic = " does not know topic "

// What is read of a batch: its events and their attributes are few.
var decodeMode = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxNestedLevels: 6, MaxArrayElements: 4096, MaxMapPairs: 64}.DecMode()
	if err != nil {
		panic(err) // impossible: the options are written here
	}
	return mode
}()

func decodeCBOR(raw []byte, into any) error {
	if err := decodeMode.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("decode: %w", err)
	}
	return nil
}
