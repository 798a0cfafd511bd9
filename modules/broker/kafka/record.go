package kafka

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
	"holon/modules/broker/internal/binding"
)

// contentTypeHeader is the name of a header, by the CloudEvents binding for Kafka.
const contentTypeHeader = "content-type"

// encodeRecord leaves the timestamp to the client. With the event's own time, the topic's retention could delete a replayed event at once.
func encodeRecord(e broker.Event, topic string, mode broker.Mode) *kgo.Record {
	r := &kgo.Record{Topic: topic, Headers: make([]kgo.RecordHeader, 0, len(e.Attributes)+1)}
	addHeader := func(name, value string) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	if key := e.Key(); key != "" {
		r.Key = []byte(key)
	}
	for name, value := range binding.Headers(e.Attributes, binding.KafkaPrefix, mode == broker.Structured) {
		addHeader(name, value)
	}
	mediaType, body := binding.Content(e.Attributes, e.Data, mode == broker.Structured)
	addHeader(contentTypeHeader, mediaType)
	r.Value = body
	return r
}

// decodeRecord returns false for a record that carries no message: the marker of a transaction, or a tombstone that is not a CloudEvent.
func decodeRecord(r *kgo.Record) (broker.Message, bool) {
	m := broker.Message{
		// A topic that is deleted and created again repeats its offsets, but not their timestamps.
		ID:         fmt.Sprintf("%s/%d/%d@%d", r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli()),
		Key:        string(r.Key),
		Attributes: make(map[string]string, len(r.Headers)),
		Body:       r.Value,
	}
	if !utf8.Valid(r.Key) || bytes.IndexByte(r.Key, 0) >= 0 {
		m.Key = hex.EncodeToString(r.Key)
	}
	for _, h := range r.Headers {
		if strings.EqualFold(h.Key, contentTypeHeader) {
			m.ContentType = string(h.Value)
		} else {
			binding.ReadHeader(m.Attributes, h.Key, string(h.Value), binding.KafkaPrefix)
		}
	}
	return m, !r.Attrs.IsControl() && (r.Value != nil || m.Attributes["specversion"] != "")
}
