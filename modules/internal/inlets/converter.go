package inlets

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/payload"
)

// topicDecoder decodes the payload of a topic's events. Every contract.Topic[T] implements it, whatever T is.
type topicDecoder interface {
	DecodeWith(unmarshal func([]byte, any) error, data []byte) (contract.Fact, error)
}

// messageConverter turns the messages from one broker or webhook into events that are ready to be stored. It determines each message's
// topic, key and version. For an invalid message, it determines the reason to record with the dead letter.
type messageConverter struct {
	inlet  broker.Inlet
	topics map[string]topicDecoder
	// fallbackTopic is used for a message that the settings assign to no topic. Such a message is stored as a dead letter, and every
	// dead letter needs a topic.
	fallbackTopic string
}

func newMessageConverter(in broker.Inlet, inbound []contract.AnyTopic, subscribers []contract.Subscriber) (*messageConverter, error) {
	c := &messageConverter{inlet: in, topics: make(map[string]topicDecoder)}
	candidates := slices.DeleteFunc(slices.Sorted(maps.Values(in.Types)), func(topic string) bool { return topic == "" })
	for _, t := range inbound {
		name := t.Info().Name
		d, ok := t.(topicDecoder)
		if !ok {
			return nil, fmt.Errorf("the Inbound topic %q is a %T: make it a contract.Topic", name, t)
		}
		c.topics[name], candidates = d, append(candidates, name)
	}
	// Prefer a topic that has a subscriber, because dead letters are stored per subscriber.
	c.fallbackTopic = candidates[max(0, slices.IndexFunc(candidates, func(name string) bool {
		return slices.ContainsFunc(subscribers, func(s contract.Subscriber) bool {
			return slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
		})
	}))]
	return c, nil
}

// convert turns an incoming message into an event that is ready to be stored. It returns nil if the settings ignore the message's
// type. For an invalid message it sets Reason, which makes the event a dead letter.
//
// The database accepts every string in the result, whatever the message contains. A malformed message therefore cannot block the
// messages behind it.
func (c *messageConverter) convert(m broker.Message) *events.Arrival {
	e, parseErr := m.Event()
	topic, isMapped := c.inlet.Types[e.Type()]
	switch {
	case !isMapped:
		topic = c.inlet.Topic
	case topic == "":
		return nil
	}
	a := &events.Arrival{Inlet: c.inlet.Name, Source: storableText(e.Attributes["source"]), ID: storableText(e.ID())}
	a.Event = events.Event{
		Topic: cmp.Or(topic, c.fallbackTopic), Key: storableText(cmp.Or(e.Key(), e.ID(), "inlet."+c.inlet.Name)),
		Trace: e.Attributes["traceparent"], Cause: describeOrigin(a),
	}
	var missingIDErr error
	if e.ID() == "" { // parse again with a stand-in ID: if nothing else is wrong, an operator can retry the event
		m.ID = "none"
		missingIDErr = parseErr
		_, parseErr = m.Event()
	}
	if err := cmp.Or(parseErr, c.validate(e, topic)); err != nil {
		// The message is invalid, so store it as a dead letter. The suffix "#bad" keeps its ID apart from the IDs of valid messages. A
		// corrected message with the same ID is then not mistaken for a duplicate.
		a.Inlet, a.Reason, a.Event.Data = a.Inlet+"#bad", err.Error(), deadLetterPayload(err.Error(), e.Data)
		return a
	}
	a.Event.Data = bytes.Clone(e.Data) // watchers read the data after the broker's client has reused its buffer
	switch fact, err := c.topics[topic].DecodeWith(payload.Unmarshal, e.Data); {
	case err != nil:
		a.Reason = fmt.Sprintf("the data does not fit topic %s: %v", topic, err)
	case missingIDErr != nil:
		a.Reason = missingIDErr.Error()
		fallthrough
	default:
		a.Event.Key, a.Event.Version = cmp.Or(storableText(fact.Key), a.Event.Key), fact.Version
	}
	return a
}

// validate checks that a parsed message can be delivered to a handler. It rejects a message with no topic, no data or too much data.
func (c *messageConverter) validate(e broker.Event, topic string) error {
	switch {
	case topic == "" && e.Type() == "":
		return fmt.Errorf("the message has no type: send a CloudEvent, or set inlets.%s.topic and send the message again", c.inlet.Name)
	case topic == "":
		return fmt.Errorf("unknown type %.200q: add it to inlets.%s.types and send the message again", e.Type(), c.inlet.Name)
	case len(e.Data) > events.MaxPayload:
		return fmt.Errorf("the data has %d bytes, and an event may have %d KiB: only its beginning is kept", len(e.Data), events.MaxPayload>>10)
	case string(bytes.TrimSpace(e.Data)) == "null": // JSON null would decode into any type
		return errors.New("the message has no data")
	}
	return nil
}

// describeOrigin returns a text for operators that names the broker or webhook, and the message, that an event came from. The text is
// stored in Event.Cause.
func describeOrigin(a *events.Arrival) string {
	switch prefix := "inlet " + a.Inlet; {
	case a.ID == "":
		return prefix + ": no id"
	case a.Source == "":
		return prefix + ": id " + strconv.Quote(a.ID)
	default:
		return prefix + ": id " + strconv.Quote(a.ID) + " from " + strconv.Quote(a.Source)
	}
}

// deadLetterPayload returns the payload to store for an invalid incoming message. The payload is deliberately not JSON, so that no
// handler can decode it. Its first line is the reason for the rejection. Package events reads that line if an operator retries the
// event.
func deadLetterPayload(reason string, data []byte) []byte {
	text := string(data[:min(len(data), events.MaxPayload)])
	if !utf8.Valid(data) || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		text = strconv.Quote(text)
	}
	text = "bad message: " + reason[:min(len(reason), maxReasonBytes)] + "\n" + text
	return []byte(strings.ToValidUTF8(text[:min(len(text), events.MaxPayload)], ""))
}

const (
	// maxTextBytes limits the length of IDs, sources and keys, because an index entry in PostgreSQL holds at most 2,704 bytes.
	maxTextBytes = 512
	// digestSeparator is used to encode a string that cannot be stored unchanged. The stored form is the string's first
	// digestPrefixBytes bytes, this separator, and the string's SHA-256 digest.
	digestSeparator   = "~sha256:"
	digestPrefixBytes = 64
)

// storableText returns a form of text that SQLite and PostgreSQL accept and that is safe to print. Different inputs give different
// results.
func storableText(text string) string {
	if len(text) <= maxTextBytes && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) && !strings.Contains(text, digestSeparator) {
		return text
	}
	prefix := strings.Map(func(r rune) rune {
		if r == utf8.RuneError || unicode.IsControl(r) {
			return '?'
		}
		return r
	}, text[:min(len(text), digestPrefixBytes)])
	return fmt.Sprintf("%s%s%x", prefix, digestSeparator, sha256.Sum256([]byte(text)))
}
