package kafka

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
)

// The names of headers, by the CloudEvents binding for Kafka and by W3C Trace Context.
const (
	attributePrefix = "ce_"
	contentType     = "content-type"
	traceparent     = "traceparent"
)

// record leaves the timestamp to the client. With the event's own time, the topic's retention could delete a replayed event at once.
func record(e broker.Event, topic string, mode broker.Mode) *kgo.Record {
	r := &kgo.Record{Topic: topic, Value: e.Data, Headers: make([]kgo.RecordHeader, 0, len(e.Attributes)+1)}
	header := func(name, value string) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	if key := e.Key(); key != "" {
		r.Key = []byte(key)
	}
	if parent := e.Attributes[traceparent]; parent != "" {
		header(traceparent, parent) // where OpenTelemetry's consumers look
	}
	if mode == broker.Structured {
		header(contentType, broker.StructuredType)
		r.Value = e.Structured()
		return r
	}
	for name, value := range e.Attributes {
		if name == "datacontenttype" {
			header(contentType, value)
		} else {
			header(attributePrefix+name, value)
		}
	}
	return r
}

// message returns false for a record that carries no message: the marker of a transaction, or a tombstone that is not a CloudEvent.
func message(r *kgo.Record) (broker.Message, bool) {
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
		switch name := strings.ToLower(h.Key); {
		case name == contentType:
			m.ContentType = string(h.Value)
		case strings.HasPrefix(name, attributePrefix):
			m.Attributes[name[len(attributePrefix):]] = string(h.Value)
		case name == traceparent && m.Attributes[traceparent] == "":
			m.Attributes[traceparent] = string(h.Value)
		}
	}
	return m, !r.Attrs.IsControl() && (r.Value != nil || m.Attributes["specversion"] != "")
}
