package inlets

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"

	"holon/modules/broker"
	"holon/transport/contract"
)

const (
	tombstoneType = "tombstone"
	// maxRememberedKeys limits tombstoneKeys.remembered, to about 20 MB with usual keys.
	maxRememberedKeys = 100_000
)

// tombstoneKeys gives a tombstone the event key of its row, so that the deletion cannot overtake the row. A tombstone has nothing but
// its record key.
type tombstoneKeys struct {
	// rows is the topic of the rows. zeroKey is the result of its function Key, if it has one, for a value without any field.
	rows           topicDecoder
	zeroKey        string
	hasKeyFunction bool
	// remembered has the latest event keys that cannot be derived from their record keys.
	remembered *lru.Cache[string, string]
	log        *slog.Logger
	warned     sync.Once
}

// newTombstoneKeys returns nil for an inlet that delivers no tombstones.
func newTombstoneKeys(in broker.Inlet, topics map[string]topicDecoder, subscribers []contract.Subscriber, log *slog.Logger) *tombstoneKeys {
	builtIn := reflect.ValueOf(broker.BuiltInAdapters()["tombstones"]).Pointer()
	deletions, _ := topicOfType(in, tombstoneType)
	if deletions == "" || !slices.ContainsFunc(in.Adapters, func(a broker.Adapter) bool { return reflect.ValueOf(a).Pointer() == builtIn }) {
		return nil
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Values(in.Types)), func(topic string) bool { return topic == deletions })
	rows := cmp.Or(in.Topic, cmp.Or(others...), deletions)
	for _, s := range subscribers {
		if subscribesTo(s, deletions) && !subscribesTo(s, rows) {
			log.Warn("a subscriber gets tombstones but not their rows, so it may get a deletion first", "subscriber", s.Name,
				"hint", "handle both topics with modules.On, both with modules.Job, or both in one modules.Subscribe")
		}
	}
	zero, err := topics[rows].DecodeWith(readForeign, []byte("{}"))
	remembered, _ := lru.New[string, string](maxRememberedKeys) // fails only for a size below 1
	return &tombstoneKeys{rows: topics[rows], zeroKey: zero.Key, hasKeyFunction: err != nil || zero.Key != "", remembered: remembered, log: log}
}

// eventKey returns the event key of a tombstone. For a row it returns ownKey, and makes sure that the row's tombstone gets it too.
func (k *tombstoneKeys) eventKey(recordKey, ownKey string, isTombstone bool) string {
	key, isRemembered := k.remembered.Get(storableText(recordKey))
	if !isRemembered {
		key = storableText(k.derive(recordKey))
	}
	if isTombstone || key == ownKey {
		return key
	}
	k.remembered.Add(storableText(recordKey), ownKey)
	k.warned.Do(func() {
		k.log.Warn("a row's event key does not follow from its record key, so after a restart a tombstone may overtake its row",
			"hint", "make the topic's Key use only the fields of the record key")
	})
	return ownKey
}

// derive returns the event key that a record key stands for, such as r1 for Debezium's {"account":"r1"}.
func (k *tombstoneKeys) derive(recordKey string) string {
	var members map[string]json.RawMessage
	if fact, err := k.rows.DecodeWith(readForeign, []byte(recordKey)); err == nil && fact.Key != k.zeroKey {
		return fact.Key
	} else if k.hasKeyFunction && json.Unmarshal([]byte(recordKey), &members) == nil && len(members) == 1 {
		return cmp.Or(strings.Trim(string(slices.Collect(maps.Values(members))[0]), `"`), recordKey)
	}
	record, _ := broker.Message{Key: recordKey}.Event() // it writes a binary key as text
	return record.Key()
}
