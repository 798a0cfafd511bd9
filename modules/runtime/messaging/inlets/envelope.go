package inlets

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"holon/transport/runtime/encoding/shape"
)

// envelopeMembers are the members in which Kafka Connect, Debezium, Stripe, EventBridge and SNS wrap the values of a message.
// maxEnvelopes is how many of them may enclose each other.
var envelopeMembers = []string{"payload", "after", "before", "data", "object", "detail", "Message"}

const maxEnvelopes = 3

// fieldSet has the outermost fields of a topic's Go type, and of the earlier types that it converts. It is empty unless the type is a
// struct with fields.
type fieldSet map[string]bool

func newFieldSet(event reflect.Type) fieldSet {
	fields := fieldSet{}
	for _, t := range append(shape.JSON.ConversionsOf(event).EarlierTypes(), event) {
		for path := range shape.JSON.FieldsOf(t) {
			if strings.LastIndexAny(path, ".[") == 0 && path[0] == '.' {
				fields[foldName(path[1:])] = true
			}
		}
	}
	return fields
}

// foldName also removes underscores, because protobuf accepts both order_id and orderId.
func foldName(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "") }

// checkNotWrapped fails if the values for the fields are inside an envelope, so that a handler would get zero values. It also fails if an
// adapter has removed an envelope that the type expects.
func (f fieldSet) checkNotWrapped(data []byte, isAdapted bool) error {
	mayHave := func(member string) bool { return bytes.Contains(data, []byte(`"`+member+`"`)) }
	if len(f) == 0 {
		return nil
	}
	expectsEnvelope := f["payload"]
	if !expectsEnvelope && !slices.ContainsFunc(envelopeMembers, mayHave) {
		return nil
	}
	members, filled := f.parseObject(data)
	isConnect := len(members) == 2 && members["schema"] != nil && members["payload"] != nil
	if !isConnect || f["schema"] {
		maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return f[foldName(name)] })
	}
	if path := f.findEnvelope(members, filled, maxEnvelopes); path != "" {
		return fmt.Errorf("its values are inside %q: give the Go type that field, or unwrap it with an adapter", path)
	}
	mayHaveLostEnvelope := isAdapted && expectsEnvelope
	if filled == nil && (isConnect || mayHaveLostEnvelope) {
		return errors.New("it fills no field: use either the adapter connect, or a Go type with the field payload")
	}
	return nil
}

// findEnvelope returns the path of an envelope that fills other fields than the message itself, and at least as many. If there is none,
// it returns "".
func (f fieldSet) findEnvelope(members map[string]json.RawMessage, filledOutside []string, depth int) string {
	for _, name := range envelopeMembers {
		if depth == 0 || members[name] == nil {
			continue
		}
		if inner, filled := f.parseObject(members[name]); len(filled) >= len(filledOutside) && !slices.Equal(filled, filledOutside) {
			return name
		} else if path := f.findEnvelope(inner, filledOutside, depth-1); path != "" {
			return name + "." + path
		}
	}
	return ""
}

// parseObject returns the members of an object, which may be encoded as a string, and the sorted fields that they fill.
func (f fieldSet) parseObject(data []byte) (members map[string]json.RawMessage, filled []string) {
	if text := ""; bytes.HasPrefix(data, []byte(`"`)) && json.Unmarshal(data, &text) == nil {
		data = []byte(text)
	}
	_ = json.Unmarshal(data, &members) // any other value has no members
	for name := range members {
		if f[foldName(name)] {
			filled = append(filled, foldName(name))
		}
	}
	slices.Sort(filled)
	return members, filled
}
