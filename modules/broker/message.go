package broker

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"strings"
	"unicode/utf8"
)

// Message is what a broker has delivered to an inlet: a CloudEvent in either mode, or plain JSON.
type Message struct {
	// ID is the broker's name for the message, which is the same when it is delivered again. A CloudEvent's own source and id are
	// preferred to it. A message that has neither is parked.
	ID string
	// Key is the broker's key of the message, if it has one.
	Key string
	// ContentType is empty if the sender gave none.
	ContentType string
	// Attributes are the CloudEvents attributes in the message's headers, without the broker's prefix, and traceparent.
	Attributes map[string]string
	Body       []byte
}

// Event reads the message. Plain JSON becomes an event with the message's ID and no source or type. With an error, the event has what could
// be read, so that the message can be parked under its id.
func (m Message) Event() (Event, error) {
	e := Event{Attributes: make(map[string]string, len(m.Attributes)+2), Data: m.Body}
	maps.Copy(e.Attributes, m.Attributes)
	err := e.unpackStructured(m.ContentType)
	if e.Attributes["specversion"] != "" {
		err = cmp.Or(err, e.validate())
	}
	if e.Attributes["specversion"] == "" || e.ID() == "" {
		e.Attributes["id"], e.Attributes["source"] = m.ID, ""
	}
	if e.Key() == "" && m.Key != "" {
		e.Attributes["partitionkey"] = m.Key
	}
	e.Data = bytes.TrimPrefix(e.Data, byteOrderMark)
	switch {
	case err != nil:
		return e, err
	case e.ID() == "":
		return e, errors.New("the message has no id, so a repeat cannot be recognised: send a CloudEvent, or give the message an id")
	case len(e.Data) == 0:
		return e, errors.New("the message has no data")
	case !utf8.Valid(e.Data):
		return e, errors.New("the data is not JSON: it is not UTF-8 text")
	case !json.Valid(e.Data):
		return e, fmt.Errorf("the data is not JSON: %w", json.Unmarshal(e.Data, new(any)))
	}
	return e, nil
}

var byteOrderMark = []byte("\uFEFF")

// unpackStructured takes the attributes and the data out of a structured event. Many senders give it the content type of plain JSON, or none, so a
// body with a specversion counts as one too.
func (e *Event) unpackStructured(contentType string) error {
	mediaType, _, _ := mime.ParseMediaType(contentType) // empty for what is malformed
	declaredStructured := mediaType == StructuredType
	switch {
	case declaredStructured:
	case strings.HasPrefix(mediaType, "application/cloudevents"):
		return fmt.Errorf("the content type %s is not supported: send single events as %s", mediaType, StructuredType)
	case e.Attributes["specversion"] != "" || !bytes.Contains(e.Data, []byte(`"specversion"`)):
		return nil
	}
	var members map[string]json.RawMessage
	err := json.Unmarshal(bytes.TrimPrefix(e.Data, byteOrderMark), &members)
	switch {
	case members["specversion"] == nil && !declaredStructured:
		return nil
	case err != nil:
		return fmt.Errorf("the message is of type %s, and is not a JSON object: %w", StructuredType, err)
	}
	for name, raw := range members {
		if name != "data" && name != "data_base64" {
			e.Attributes[name] = attributeText(raw)
		}
	}
	if e.Attributes["specversion"] == "" {
		return errors.New("the CloudEvent has no specversion")
	}
	if encoded := attributeText(members["data_base64"]); encoded != "" {
		data, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			return fmt.Errorf("data_base64 of the CloudEvent cannot be read: %w", err)
		}
		e.Data = data
		return nil
	}
	if e.Data = members["data"]; string(e.Data) == "null" {
		e.Data = nil
	}
	return nil
}

// attributeText returns a JSON value as text: an extension may be a number or a boolean. null is empty.
func attributeText(raw json.RawMessage) (text string) {
	if len(raw) > 1 && raw[0] == '"' && bytes.IndexByte(raw, '\\') < 0 && utf8.Valid(raw) {
		return string(raw[1 : len(raw)-1])
	}
	if json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

// validate returns an error if a CloudEvent lacks what the specification requires.
func (e Event) validate() error {
	if version := e.Attributes["specversion"]; version != "1.0" {
		return fmt.Errorf("the CloudEvent has the specversion %.20q, and only 1.0 is supported", version)
	}
	for _, name := range []string{"id", "source", "type"} {
		if e.Attributes[name] == "" {
			return fmt.Errorf("the CloudEvent has no %s", name)
		}
	}
	return nil
}
