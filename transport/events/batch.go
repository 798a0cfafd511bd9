package events

import (
	"fmt"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"

	"holon/transport/status"
)

// Messages cross to other nodes in batches, and what became of them comes back in answers. Both are CBOR maps with numbers for
// keys, so that a release may add fields that others do not know. Release 0.1 reads and writes arrays, to which
// nothing can be added: its nodes are told of by their Carrier, and are spoken to in that form.

// batchFormat is the newest format of batches that is read, and the one written. Fields that may be missed make no new one.
const batchFormat = 1

type (
	batch struct {
		batchHead
		Messages []parcel `cbor:"2,keyasint"`
		// Question is for the subscriber's side, in a batch without messages.
		Question *Question `cbor:"4,keyasint,omitempty"`
	}
	// batchHead is the same in every format.
	batchHead struct {
		Format int `cbor:"1,keyasint"`
		// Release is the sender's, "" where it is not known.
		Release string `cbor:"3,keyasint,omitempty"`
	}
	parcel struct {
		ID       string            `cbor:"1,keyasint"`
		Metadata map[string]string `cbor:"2,keyasint"`
		Payload  []byte            `cbor:"3,keyasint"`
	}
	answers struct {
		Answers []answer `cbor:"1,keyasint"`
		// Listens is for how long the subscriber has listened to each topic, in microseconds; told in answer to a batch without messages.
		Listens map[string]int64 `cbor:"2,keyasint,omitempty"`
		// Reply is told in answer to a question.
		Reply *Reply `cbor:"3,keyasint,omitempty"`
	}
	// answer is what became of a message; no verdict means that it was acknowledged.
	answer struct {
		Verdict string `cbor:"1,keyasint,omitempty"`
		Reason  string `cbor:"2,keyasint,omitempty"`
		// Working turns "not now" into the verdict working, which earlier releases would count as an attempt.
		Working bool `cbor:"3,keyasint,omitempty"`
		// Queued turns working into the verdict queued.
		Queued bool `cbor:"4,keyasint,omitempty"`
	}
)

// The same messages in release 0.1.
type (
	firstParcel struct {
		_        struct{} `cbor:",toarray"`
		ID       string
		Metadata map[string]string
		Payload  []byte
	}
	firstAnswer struct {
		_               struct{} `cbor:",toarray"`
		Verdict, Reason string
	}
)

// isFirst reports whether a batch or an answer is of the first form: an array, which is CBOR's major type 4.
func isFirst(raw []byte) bool { return len(raw) > 0 && raw[0]>>5 == 4 }

func encodeBatch(messages []*message.Message) ([]byte, error) {
	b := batch{batchHead: batchHead{Format: batchFormat}, Messages: make([]parcel, len(messages))}
	if len(messages) > 0 {
		b.Release = messages[0].Metadata[attrRelease]
	}
	for i, m := range messages {
		b.Messages[i] = parcel{ID: m.UUID, Metadata: m.Metadata, Payload: m.Payload}
	}
	return cbor.Marshal(b)
}

func encodeQuestion(q Question) ([]byte, error) {
	return cbor.Marshal(batch{batchHead: batchHead{Format: batchFormat}, Messages: []parcel{}, Question: &q})
}

// questionIn returns the question in a batch that decodeBatch has read, nil for none.
func questionIn(raw []byte) *Question {
	var b struct {
		Question *Question `cbor:"4,keyasint"`
	}
	if isFirst(raw) || unpack(raw, &b) != nil {
		return nil
	}
	return b.Question
}

func encodeFirstBatch(messages []*message.Message) ([]byte, error) {
	parcels := make([]firstParcel, len(messages))
	for i, m := range messages {
		parcels[i] = firstParcel{ID: m.UUID, Metadata: m.Metadata, Payload: m.Payload}
	}
	return cbor.Marshal(parcels)
}

// decodeBatch reads either form. One of a later format is not now's business: it comes again when this node is upgraded.
func decodeBatch(raw []byte) ([]*message.Message, error) {
	var b batch
	var err error
	if isFirst(raw) {
		var parcels []firstParcel
		err = unpack(raw, &parcels)
		for _, p := range parcels {
			b.Messages = append(b.Messages, parcel{ID: p.ID, Metadata: p.Metadata, Payload: p.Payload})
		}
	} else if err = unpack(raw, &b); err != nil || b.Format > batchFormat {
		var head batchHead // which can be read where the rest cannot
		if unpack(raw, &head) == nil && head.Format > batchFormat {
			return nil, status.New(status.Unavailable, "later_release", "the batch%s has format %d, and the subscriber's node reads %d: it waits until that is upgraded",
				ofRelease(head.Release), head.Format, batchFormat)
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

// encodeAnswers writes them in the form that the batch had.
func encodeAnswers(a answers, first bool) ([]byte, error) {
	if !first {
		return cbor.Marshal(a)
	}
	out := make([]firstAnswer, len(a.Answers))
	for i, one := range a.Answers {
		if one.Verdict == string(tooNew) {
			one.Verdict = string(notNow) // the only one that they know for it
		}
		out[i] = firstAnswer{Verdict: one.Verdict, Reason: one.Reason}
	}
	return cbor.Marshal(out)
}

// decodeAnswers reads either form.
func decodeAnswers(raw []byte) (a answers, err error) {
	if !isFirst(raw) {
		return a, unpack(raw, &a)
	}
	var first []firstAnswer
	err = unpack(raw, &first)
	for _, one := range first {
		if one.Verdict == string(hopeless) && strings.Contains(one.Reason, firstUnknownTopic) {
			one.Verdict = string(tooNew)
		}
		a.Answers = append(a.Answers, answer{Verdict: one.Verdict, Reason: one.Reason})
	}
	return a, err
}

// firstUnknownTopic is in the words with which nodes of 0.1 refuse a topic for good that only later releases know.
const firstUnknownTopic = " does not know topic "

// What is read of a batch: its events and their attributes are few.
var unpacking = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxNestedLevels: 6, MaxArrayElements: 4096, MaxMapPairs: 64}.DecMode()
	if err != nil {
		panic(err) // impossible: the options are written here
	}
	return mode
}()

func unpack(raw []byte, into any) error {
	if err := unpacking.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("decode: %w", err)
	}
	return nil
}
