package inlets

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/runtime/messaging/debezium"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/tenancy"
)

// topicDecoder decodes the payload of a topic's events. Every contract.Topic[T] implements it, whatever T is.
type topicDecoder interface {
	contract.AnyTopic
	DecodeWith(unmarshal func([]byte, any) error, data []byte) (contract.Fact, error)
}

// messageConverter turns the messages from one broker or webhook into events that are ready to be stored. It determines each message's
// topic, key and version. For an invalid message, it determines the reason to record with the dead letter.
type messageConverter struct {
	inlet   broker.Inlet
	topics  map[string]topicDecoder
	fields  map[string]fieldSet
	tenants TenantSources
	// tombstones is nil if the inlet cannot deliver tombstones.
	tombstones *tombstoneKeys
	// fallbackTopic is used for a message that the settings assign to no topic. Such a message is stored as a dead letter, and every
	// dead letter needs a topic.
	fallbackTopic string
}

func newMessageConverter(in broker.Inlet, inbound []contract.AnyTopic, subscribers []contract.Subscriber, log *slog.Logger) (*messageConverter, error) {
	c := &messageConverter{inlet: in, topics: make(map[string]topicDecoder), fields: make(map[string]fieldSet)}
	candidates := slices.DeleteFunc(slices.Sorted(maps.Values(in.Types)), func(topic string) bool { return topic == "" })
	for _, t := range inbound {
		name := t.Info().Name
		d, ok := t.(topicDecoder)
		if !ok {
			return nil, fmt.Errorf("the Inbound topic %q is a %T: make it a contract.Topic", name, t)
		}
		c.topics[name] = d
		c.fields[name] = newFieldSet(t.Info().Event)
		candidates = append(candidates, name)
	}
	// Prefer a topic that has a subscriber, because dead letters are stored per subscriber.
	c.fallbackTopic = candidates[max(0, slices.IndexFunc(candidates, func(name string) bool {
		return slices.ContainsFunc(subscribers, func(s contract.Subscriber) bool { return subscribesTo(s, name) })
	}))]
	c.tombstones = newTombstoneKeys(in, c.topics, subscribers, log)
	return c, nil
}

func subscribesTo(s contract.Subscriber, topic string) bool {
	return slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == topic })
}

// topicOfType returns the topic that an inlet's settings give to a type of message, or "". A message without a type is never among the
// other types that "*" ignores, because it may be a wanted message that is damaged. Nor is a tombstone, which an adapter has requested.
func topicOfType(in broker.Inlet, messageType string) (topic string, isIgnored bool) {
	if topic, isMapped := in.Types[messageType]; isMapped {
		return topic, topic == ""
	}
	_, ignoresOthers := in.Types["*"]
	return in.Topic, ignoresOthers && messageType != "" && messageType != tombstoneType
}

func readForeign(data []byte, event any) error {
	return payload.Read(data, event, shape.Origin{IsForeign: true})
}

// convert turns an incoming message into an event that is ready to be stored. It returns nil if the message is to be ignored. For a bad
// message it returns the reason, together with an event that is to be parked and holds the whole message.
//
// The database accepts every string in the result, whatever the message contains. A malformed message therefore cannot block the
// messages behind it.
func (c *messageConverter) convert(m broker.Message) (*delivery.Arrival, error) {
	a, err := c.toArrival(m, c.inlet.Adapters, "")
	if err == nil {
		return a, nil
	}
	err = c.suggestAdapter(m, err)
	// The suffix "#bad" keeps the ID apart from the IDs of valid messages. The corrected message is then not mistaken for a duplicate.
	a.Inlet, a.ID, a.Reason = a.Inlet+"#bad", cmp.Or(a.ID, tenancy.ForeignText(m.ID)), err.Error()
	// Messages without a key get a common one, so that a retry converts them in the order of their arrival.
	a.Event.Key = cmp.Or(tenancy.ForeignKey(broker.Event{Attributes: a.Attributes}.Key()), "inlet."+c.inlet.Name)
	a.Attributes, a.Event.Data = nil, encodeParkedMessage(c.inlet.Name, m)
	return a, err
}

// suggestAdapter adds a hint to the error of a bad message, if the inlet has no adapters and a built-in one would make the message valid.
func (c *messageConverter) suggestAdapter(m broker.Message, reason error) error {
	if len(c.inlet.Adapters) > 0 {
		return reason
	}
	const hint = "the message needs an adapter: set inlets.%s.adapters to [%s], and retry it (%w)"
	if debezium.IsChange(m.Body) { // connect might take it too, but with damaged values
		return fmt.Errorf(hint, c.inlet.Name, "debezium", reason)
	}
	for name, adapter := range broker.BuiltInAdapters() {
		if a, err := c.toArrival(m, []broker.Adapter{adapter}, ""); a != nil && err == nil {
			return fmt.Errorf(hint, c.inlet.Name, name, reason)
		}
	}
	return reason
}

// toArrival adapts, parses and validates a message. A message without an ID gets fallbackID, which may be empty. toArrival returns nil
// if the message is to be ignored. After an error, the result has the fields that could be determined.
func (c *messageConverter) toArrival(m broker.Message, adapters []broker.Adapter, fallbackID string) (*delivery.Arrival, error) {
	wasTombstone := m.Tombstone // the adapter that delivers it resets the field
	m, adaptErr := adapt(m, c.inlet.IDHeader, adapters)
	if errors.Is(adaptErr, broker.ErrIgnore) {
		return nil, nil
	}
	m.ID = cmp.Or(m.ID, fallbackID)
	e, parseErr := m.Event()
	topic, isIgnored := topicOfType(c.inlet, e.Type())
	if isIgnored && adaptErr == nil {
		return nil, nil
	}
	a := &delivery.Arrival{
		Inlet: c.inlet.Name, Source: tenancy.ForeignText(e.Attributes["source"]), ID: tenancy.ForeignText(c.idOf(m, e)), Attributes: e.Attributes,
	}
	a.Event = model.Event{
		Topic: cmp.Or(topic, c.fallbackTopic), Key: tenancy.ForeignKey(cmp.Or(e.Key(), e.ID())),
		Trace: e.Attributes["traceparent"], Cause: describeOrigin(a),
	}
	// Only a CloudEvent's source helps to recognise duplicates, but a handler gets any source.
	a.Attributes["source"] = cmp.Or(e.Attributes["source"], m.Attributes["source"])
	if e.ID() == "" && c.inlet.IDHeader != "" {
		parseErr = fmt.Errorf("the message has no header %q, so a repeat cannot be recognised: check inlets.%s.id_header", c.inlet.IDHeader, c.inlet.Name)
	}
	if err := cmp.Or(c.checkSize(e), adaptErr, parseErr, c.validate(e, topic)); err != nil {
		return a, err
	}
	var fact contract.Fact
	if hasNoData(e) { // the topic's functions Key and Version have nothing to read
		a.Event.Data = emptyPayload(c.topics[topic].Info())
	} else {
		var err error
		fact, err = c.topics[topic].DecodeWith(readForeign, e.Data)
		if err = cmp.Or(c.fields[topic].checkNotWrapped(e.Data, len(adapters) > 0), err); err != nil {
			return a, fmt.Errorf("the data does not fit topic %s: %w", topic, err)
		}
		a.Event.Data = bytes.Clone(e.Data) // watchers read the data after the broker's client has reused its buffer
	}
	if fact.Key != "" && e.Attributes[debezium.OpAttribute] == debezium.OpTruncate {
		return a, fmt.Errorf("a truncate needs the order of the whole table: remove the function Key from topic %s", topic)
	}
	tenant, err := c.tenants.TenantOf(topic, a.Event.Data)
	if err != nil {
		return a, err
	}
	a.Tenant = tenant
	a.Event.Key, a.Event.Version = cmp.Or(tenancy.ForeignKey(fact.Key), a.Event.Key), fact.Version
	if c.tombstones != nil && m.Key != "" {
		isTombstoneEvent := e.Type() == tombstoneType && hasNoData(e)
		isTombstone := wasTombstone || isTombstoneEvent
		if isTombstone {
			c.tombstones.expectOn(topic)
		}
		a.Event.Key = c.tombstones.eventKey(m.Key, a.Event.Key, isTombstone && fact.Key == "")
	}
	return a, nil
}

// idOf returns the ID by which a repeat of a message is recognised.
func (c *messageConverter) idOf(m broker.Message, e broker.Event) string {
	switch {
	case c.inlet.IDHeader != "" && m.Headers[strings.ToLower(c.inlet.IDHeader)] != "":
		return cmp.Or(m.ID, e.ID()) // adapt has taken m.ID from the header
	case strings.HasPrefix(e.Attributes["source"], "/debezium/") && strings.HasPrefix(e.ID(), "name:"):
		// Such an ID is a position in the database's log, which all rows of a snapshot share.
		row := cmp.Or(m.Key, e.Attributes["iodebeziumtxdatacollectionorder"]) // a table without a key may have equal rows
		if row == "" && e.Attributes["iodebeziumop"] == "r" {
			row = m.ID
		}
		return fmt.Sprintf("%s#%.12x", e.ID(), sha256.Sum256(append([]byte(e.Attributes["iodebeziumtable"]+row), e.Data...)))
	}
	return e.ID()
}

// errTooLarge is wrapped by the error for a message whose data exceeds the inlet's limit.
var errTooLarge = errors.New("the data is too large")

// maxDataBytes returns the size of the largest data that an inlet delivers.
func maxDataBytes(in broker.Inlet) int {
	if hook, ok := in.Hook.(interface{ DefaultMaxBytes() int }); ok && in.MaxBytes == 0 {
		in.MaxBytes = hook.DefaultMaxBytes()
	}
	return cmp.Or(in.MaxBytes, model.MaxPayload)
}

// checkSize rejects a message with too much data. Its error takes priority over all others, because a webhook refuses such a message
// and parks any other bad one.
func (c *messageConverter) checkSize(e broker.Event) error {
	if limit := maxDataBytes(c.inlet); len(e.Data) > limit {
		return fmt.Errorf("%w: it has %d bytes, and inlets.%s.max_bytes is %s", errTooLarge, len(e.Data), c.inlet.Name, configs.Bytes(limit))
	}
	return nil
}

// validate checks that a parsed message can be delivered to a handler. It rejects a message with no topic, or with neither data nor a
// type.
func (c *messageConverter) validate(e broker.Event, topic string) error {
	switch {
	case hasNoData(e) && e.Type() == "":
		return errors.New("the message has no data")
	case topic == "" && e.Type() == "":
		return fmt.Errorf("the message has no type: set inlets.%s.topic to a topic, and retry it", c.inlet.Name)
	case topic == "":
		return fmt.Errorf("unknown type %.200q: add it to inlets.%s.types, or set topic: ignore, and retry it", e.Type(), c.inlet.Name)
	}
	return nil
}

func hasNoData(e broker.Event) bool {
	return len(e.Data) == 0 || string(bytes.TrimSpace(e.Data)) == "null"
}

// emptyPayload returns JSON that decodes into an empty value of a topic's type. It prefers an object, because null would give a handler
// a nil pointer if the type is a pointer.
func emptyPayload(topic contract.TopicInfo) []byte {
	if payload.Unmarshal([]byte("{}"), reflect.New(topic.Event).Interface()) == nil {
		return []byte("{}")
	}
	return []byte("null")
}

// describeOrigin returns a text for operators that names the broker or webhook, and the message, that an event came from. The text is
// stored in Event.Cause.
func describeOrigin(a *delivery.Arrival) string {
	switch prefix := "inlet " + a.Inlet; {
	case a.ID == "":
		return prefix + ": no id"
	case a.Source == "":
		return prefix + ": id " + strconv.Quote(a.ID)
	default:
		return prefix + ": id " + strconv.Quote(a.ID) + " from " + strconv.Quote(a.Source)
	}
}
