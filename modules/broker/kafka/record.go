package kafka

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
	"holon/modules/broker/internal/binding"
)

// contentTypeHeader is the header in which the CloudEvents binding for Kafka puts the content type.
const contentTypeHeader = "content-type"

// encodeRecord converts an event to a Kafka record. It leaves the timestamp for the client to set. With the event's own time as the
// timestamp, Kafka's retention could delete an old event as soon as it is sent again.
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
	mediaType, body := binding.ContentTypeAndBody(e.Attributes, e.Data, mode == broker.Structured)
	addHeader(contentTypeHeader, mediaType)
	r.Value = body
	return r
}

// decodeRecord converts a Kafka record to a message. It returns false for a transaction marker, which carries no message.
func decodeRecord(r *kgo.Record, isOnlyPartition bool) (broker.Message, bool) {
	m := broker.Message{
		// The ID includes the timestamp, because a topic that is deleted and created again reuses its offsets.
		ID:         fmt.Sprintf("%s/%d/%d@%d", r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli()),
		Key:        string(r.Key),
		Attributes: make(map[string]string, len(r.Headers)),
		Headers:    make(map[string]string, len(r.Headers)),
		Body:       r.Value,
	}
	for _, h := range r.Headers {
		value := string(h.Value)
		m.Headers[strings.ToLower(h.Key)] = value
		binding.AddAttributeFromHeader(m.Attributes, h.Key, value, binding.KafkaPrefix)
	}
	m.ContentType = m.Headers[contentTypeHeader]
	m.Tombstone = r.Value == nil && m.Attributes["specversion"] == "" // a CloudEvent without data has no value either
	if isOnlyPartition && r.Partition == 0 {
		m.Position = r.Offset + 1
	}
	return m, !r.Attrs.IsControl()
}
