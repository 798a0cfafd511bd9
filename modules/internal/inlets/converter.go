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
)

// decoder is a contract.Topic of any type.
type decoder interface {
	Decode(data []byte) (contract.Fact, error)
}

// converter turns the messages of one inlet into arrivals.
type converter struct {
	inlet  broker.Inlet
	topics map[string]decoder
	// fallbackTopic is the topic under which messages are parked that have none.
	fallbackTopic string
}

func newConverter(in broker.Inlet, inbound []contract.AnyTopic, subscribers []contract.Subscriber) (*converter, error) {
	c := &converter{inlet: in, topics: make(map[string]decoder)}
	candidates := slices.DeleteFunc(slices.Sorted(maps.Values(in.Types)), func(topic string) bool { return topic == "" })
	for _, t := range inbound {
		name := t.Info().Name
		d, ok := t.(decoder)
		if !ok {
			return nil, fmt.Errorf("the Inbound topic %q is a %T: make it a contract.Topic", name, t)
		}
		c.topics[name], candidates = d, append(candidates, name)
	}
	// Only a delivery can be parked, so a topic with a subscriber comes first.
	c.fallbackTopic = candidates[max(0, slices.IndexFunc(candidates, func(name string) bool {
		return slices.ContainsFunc(subscribers, func(s contract.Subscriber) bool {
			return slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
		})
	}))]
	return c, nil
}

// convert returns nil for a message that the inlet ignores. All texts of the arrival can be stored, whatever the message has.
func (c *converter) convert(m broker.Message) *events.Arrival {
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
	if e.ID() == "" { // if that is its only fault, an operator may want to retry it
		m.ID = "none"
		missingIDErr = parseErr
		_, parseErr = m.Event()
	}
	if err := cmp.Or(parseErr, c.validate(e, topic)); err != nil {
		// It can never have an effect, so its receipt must not stop the message when it is sent again after a correction.
		a.Inlet, a.Reason, a.Event.Data = a.Inlet+"#bad", err.Error(), badMessageText(err.Error(), e.Data)
		return a
	}
	a.Event.Data = bytes.Clone(e.Data) // watchers get it after the receiver has its buffer back
	switch fact, err := c.topics[topic].Decode(e.Data); {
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

// validate returns why no handler may ever get an event that could be read, or nil.
func (c *converter) validate(e broker.Event, topic string) error {
	switch {
	case topic == "" && e.Type() == "":
		return fmt.Errorf("the message has no type: send a CloudEvent, or set inlets.%s.topic and send the message again", c.inlet.Name)
	case topic == "":
		return fmt.Errorf("unknown type %.200q: add it to inlets.%s.types and send the message again", e.Type(), c.inlet.Name)
	case len(e.Data) > events.MaxPayload:
		return fmt.Errorf("the data has %d bytes, and an event may have %d KiB: only its beginning is kept", len(e.Data), events.MaxPayload>>10)
	case string(bytes.TrimSpace(e.Data)) == "null": // it decodes into any type
		return errors.New("the message has no data")
	}
	return nil
}

// describeOrigin tells operators where an event has come from.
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

// badMessageText returns data as text that operators can read and that is not JSON, so that no handler can decode it. The first line has the reason,
// which package events finds there after a retry.
func badMessageText(reason string, data []byte) []byte {
	text := string(data[:min(len(data), events.MaxPayload)])
	if !utf8.Valid(data) || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		text = strconv.Quote(text)
	}
	text = "bad message: " + reason[:min(len(reason), maxReasonBytes)] + "\n" + text
	return []byte(strings.ToValidUTF8(text[:min(len(text), events.MaxPayload)], ""))
}

const (
	// maxTextBytes bounds ids, sources and keys, in bytes: an entry of an index on PostgreSQL has 2,704 at most.
	maxTextBytes = 512
	// digestSeparator stands before the digest of a text that cannot be stored as it is, and digestPrefixBytes is how many of its bytes stay.
	digestSeparator   = "~sha256:"
	digestPrefixBytes = 64
)

// storableText returns a text that both engines take and that is safe to print. Different texts stay different.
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
