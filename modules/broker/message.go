package broker

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"strings"
	"unicode/utf8"
)

// Message is a message that was received from a broker. It holds plain JSON or a CloudEvent. A CloudEvent's attributes may be in the
// headers or in the body; see [Mode].
type Message struct {
	// ID is the broker's identifier of the message, and must stay the same when the message is delivered again. It is used to
	// recognise duplicates, unless the message is a CloudEvent with its own source and id and lacks the inlet's id_header. A message
	// without any identifier is kept as a dead letter.
	ID string
	// Key is the broker's key for the message, such as a Kafka record's key. It may be empty, and need not be text.
	Key string
	// ContentType is the media type of Body. It is empty if the sender gave none.
	ContentType string
	// Attributes holds the CloudEvents attributes from the message's headers, without the broker's prefix (such as "ce-"). It also
	// holds the traceparent header, if there is one.
	Attributes map[string]string
	// Headers holds all of the message's headers for an [Adapter], with their names in lower case. The built-in webhook
	// leaves it nil, because a request's headers are not signed and may hold secrets.
	Headers map[string]string
	Body    []byte
	// Tombstone is true for a Kafka record without a value, which says that its key was deleted. holon ignores such a message, unless
	// an [Adapter] clears this field.
	Tombstone bool
	// Position is a Kafka record's offset plus 1, if its topic has a single partition. Otherwise the message has no place in an order of
	// all messages, and Position is 0.
	Position int64
}

// Event parses the message as a CloudEvent. Plain JSON becomes an event that has the message's ID and no source. Only a message with
// a type may lack data.
//
// After an error, the event still holds the fields that could be parsed. The caller can thus keep the message as a dead letter under
// its id.
func (m Message) Event() (Event, error) {
	e := Event{Attributes: make(map[string]string, len(m.Attributes)+2), Data: m.Body}
	maps.Copy(e.Attributes, m.Attributes)
	err := e.unwrapStructuredCloudEvent(m.ContentType)
	if e.Attributes["specversion"] != "" {
		err = cmp.Or(err, e.validate())
	}
	if e.Attributes["specversion"] == "" || e.ID() == "" {
		e.Attributes["id"], e.Attributes["source"] = m.ID, ""
	}
	if e.Key() == "" && m.Key != "" {
		e.Attributes["partitionkey"] = keyAsText(m.Key)
	}
	e.Data = bytes.TrimPrefix(e.Data, byteOrderMark)
	switch {
	case err != nil:
		return e, err
	case e.ID() == "":
		return e, errors.New("the message has no id, so a repeat cannot be recognised: send a CloudEvent, or give the message an id")
	case len(e.Data) == 0 && e.Type() != "":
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

// keyAsText returns a broker's key unchanged if it is text, and otherwise in hexadecimal.
func keyAsText(key string) string {
	if !utf8.ValidString(key) || strings.Contains(key, "\x00") {
		return hex.EncodeToString([]byte(key))
	}
	return key
}

// unwrapStructuredCloudEvent unwraps e.Data if it holds a whole CloudEvent, with both attributes and data. The inner attributes are added to e,
// and the inner data replaces e.Data.
//
// Many senders give such a message the content type of plain JSON, or none. Any JSON body with a "specversion" member is therefore
// unwrapped too.
func (e *Event) unwrapStructuredCloudEvent(contentType string) error {
	mediaType, _, _ := mime.ParseMediaType(contentType) // empty if contentType is malformed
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
			e.Attributes[name] = jsonValueAsText(raw)
		}
	}
	if e.Attributes["specversion"] == "" {
		return errors.New("the CloudEvent has no specversion")
	}
	if encoded := jsonValueAsText(members["data_base64"]); encoded != "" {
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

// jsonValueAsText returns a JSON value as text, because an extension attribute may be a number or a boolean. It returns "" for null.
func jsonValueAsText(raw json.RawMessage) (text string) {
	if len(raw) > 1 && raw[0] == '"' && bytes.IndexByte(raw, '\\') < 0 && utf8.Valid(raw) {
		return string(raw[1 : len(raw)-1])
	}
	if json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

// validate returns an error if a CloudEvent has an unsupported version, or lacks an attribute that the specification requires.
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
