package broker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"

	"holon/modules/runtime/messaging/debezium"
)

// Adapter rewrites a received message before holon parses it, so that a module can take messages of any shape. It returns a message
// with plain JSON or a CloudEvent in its body. It may also set the ID, the key, and attributes such as "type" and "subject".
//
// A module names its adapters with modules.InboundAdapter, and the setting "adapters" selects among them. An adapter gets its own
// copy of the message, and is called concurrently. It must give a message the same ID each time, or a duplicate has a second effect.
//
// After an error or a panic, holon keeps the original message as a dead letter. A retry of that dead letter runs the adapters again.
// Return [ErrIgnore] to acknowledge a message and drop it.
type Adapter func(Message) (Message, error)

// ErrIgnore is the error with which an [Adapter] or a [Verifier] drops a message on purpose.
var ErrIgnore = errors.New("the message is ignored")

// BuiltInAdapters returns, by name, the adapters that every module can use. The first three leave a message of another shape
// unchanged.
//
//   - "schema-registry" removes the five bytes that Confluent's serializers put before JSON, in the body and in the key.
//   - "connect" unwraps the envelope of Kafka Connect's JsonConverter, in the body, in a CloudEvent's data and in the key. It also unwraps
//     a JSON object that is encoded as a string, as Debezium's outbox router sends it.
//   - "tombstones" turns a Kafka tombstone into a message without data. Its type is "tombstone", and its subject is the record's key.
//   - "debezium" takes the change events of Debezium's connector for PostgreSQL, and refuses anything else. It decodes decimals and times,
//     and gives each change an ID. The message's type and key are the table's name. docs/debezium.md shows the setup.
func BuiltInAdapters() map[string]Adapter {
	return map[string]Adapter{
		"schema-registry": removeRegistryPrefix, "connect": unwrapConnect, "tombstones": deliverTombstone, "debezium": readDebeziumChange,
	}
}

// registryPrefixBytes is the size of the schema registry's prefix: a zero byte, and the schema's id in four bytes.
const registryPrefixBytes = 5

// cutRegistryPrefix returns the JSON that follows the schema registry's prefix. It returns false for anything else, such as Avro.
func cutRegistryPrefix(data []byte) ([]byte, bool) {
	if len(data) <= registryPrefixBytes || data[0] != 0 || !json.Valid(data[registryPrefixBytes:]) {
		return data, false
	}
	return data[registryPrefixBytes:], true
}

func removeRegistryPrefix(m Message) (Message, error) {
	m.Body, _ = cutRegistryPrefix(m.Body)
	if key, found := cutRegistryPrefix([]byte(m.Key)); found {
		m.Key = jsonValueAsText(key)
	}
	return m, nil
}

// cutConnectEnvelope returns the payload of a JSON object that has exactly the members "schema" and "payload".
func cutConnectEnvelope(data []byte) ([]byte, bool) {
	var members map[string]json.RawMessage
	if !bytes.Contains(data, []byte(`"schema"`)) || json.Unmarshal(data, &members) != nil ||
		len(members) != 2 || members["schema"] == nil || members["payload"] == nil {
		return data, false
	}
	return members["payload"], true
}

func unwrapConnect(m Message) (Message, error) {
	if key, _ := cutConnectEnvelope([]byte(m.Key)); json.Valid(key) {
		m.Key = jsonValueAsText(key)
	}
	body, enveloped := cutConnectEnvelope(m.Body)
	var event map[string]json.RawMessage
	switch {
	case bytes.Contains(body, []byte(`"specversion"`)) && json.Unmarshal(body, &event) == nil && event["specversion"] != nil:
		if data, found := cutConnectEnvelope(event["data"]); found {
			body = bytes.Replace(body, event["data"], data, 1)
		}
	case enveloped && string(body) == "null": // how Debezium's transforms send a deleted row
		body, m.Tombstone = nil, true
	case bytes.HasPrefix(body, []byte(`"`)):
		if inner := bytes.TrimSpace([]byte(jsonValueAsText(body))); json.Valid(inner) && (inner[0] == '{' || inner[0] == '[') {
			body = inner
		}
	}
	m.Body = body
	return m, nil
}

func deliverTombstone(m Message) (Message, error) {
	if m.Tombstone {
		m.Tombstone, m.Attributes["type"], m.Attributes["subject"] = false, "tombstone", keyAsText(m.Key)
	}
	return m, nil
}

func readDebeziumChange(m Message) (Message, error) {
	if m.Tombstone {
		return m, ErrIgnore // it follows the change that has deleted the row
	}
	change, err := debezium.Parse(debezium.Record{Key: m.Key, Value: m.Body, Position: m.Position})
	if err != nil {
		return m, err
	}
	m.ID = cmp.Or(change.ID, m.ID)
	m.Key = change.Table // a truncate, a changed primary key and a unique constraint all need the order of the whole table
	m.Attributes["type"] = change.Table
	m.Attributes[debezium.OpAttribute] = change.Op
	m.Body = change.Data
	return m, nil
}
