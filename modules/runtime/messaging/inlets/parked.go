package inlets

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"holon/modules/broker"
	"holon/modules/runtime/work/storedwork"
)

// The payload of a parked event holds the message as the inlet received it, so that a retry can convert the message again. The payload
// is text, and is deliberately not JSON, so that no handler can decode it:
//
//	parked message: header.id=7&id=orders%2F0%2F12&inlet=bank&key=ada
//	BODY
//
// The first line has the message's fields as a URL query. A body that is not printable text is stored as a Go string literal, and the
// first line then has "quoted=true".
const (
	parkedPrefix    = storedwork.ParkedMessagePrefix
	headerPrefix    = "header."
	attributePrefix = "attribute."
)

// maxParkedBytes limits the body that a parked event keeps, because a write that never ends in time would block the inlet. By default,
// neither Kafka nor RabbitMQ 4 accepts a larger message.
const maxParkedBytes = 16 << 20

// encodeParkedMessage returns the payload of the event that stands for a bad message.
func encodeParkedMessage(inlet string, m broker.Message) []byte {
	fields := url.Values{}
	for name, value := range map[string]string{"inlet": inlet, "id": m.ID, "key": m.Key, "content_type": m.ContentType} {
		if value != "" {
			fields.Set(name, value)
		}
	}
	for name, value := range m.Headers {
		fields.Set(headerPrefix+name, value)
	}
	for name, value := range m.Attributes {
		fields.Set(attributePrefix+name, value)
	}
	if m.Tombstone {
		fields.Set("tombstone", "true")
	}
	if m.Position != 0 {
		fields.Set("position", strconv.FormatInt(m.Position, 10))
	}
	body := m.Body
	if len(body) > maxParkedBytes {
		body = body[:maxParkedBytes]
		fields.Set("cut", "true")
	}
	if !utf8.Valid(body) || bytes.ContainsFunc(body, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		body = strconv.AppendQuote(nil, string(body))
		fields.Set("quoted", "true")
	}
	return append([]byte(parkedPrefix+fields.Encode()+"\n"), body...)
}

// decodeParkedMessage reverses encodeParkedMessage.
func decodeParkedMessage(payload []byte) (inlet string, m broker.Message, err error) {
	line, body, _ := bytes.Cut(bytes.TrimPrefix(payload, []byte(parkedPrefix)), []byte("\n"))
	fields, err := url.ParseQuery(string(line))
	if err == nil && fields.Has("quoted") {
		var text string
		text, err = strconv.Unquote(string(body))
		body = []byte(text)
	}
	switch {
	case err != nil:
		return "", m, fmt.Errorf("the stored message cannot be read: %w", err)
	case fields.Has("cut"):
		return "", m, errors.New("only the beginning of the message was kept: drop this event, and have a smaller message sent")
	}
	m = broker.Message{
		ID: fields.Get("id"), Key: fields.Get("key"), ContentType: fields.Get("content_type"), Tombstone: fields.Has("tombstone"),
		Headers: fieldsWithPrefix(fields, headerPrefix), Attributes: fieldsWithPrefix(fields, attributePrefix), Body: body,
	}
	m.Position, _ = strconv.ParseInt(fields.Get("position"), 10, 64) // 0 if the field is missing
	return fields.Get("inlet"), m, nil
}

// fieldsWithPrefix returns the fields whose names begin with prefix, without that prefix.
func fieldsWithPrefix(fields url.Values, prefix string) map[string]string {
	found := make(map[string]string)
	for field := range fields {
		if name, ok := strings.CutPrefix(field, prefix); ok {
			found[name] = fields.Get(field)
		}
	}
	return found
}
