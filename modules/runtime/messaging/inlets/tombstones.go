package inlets

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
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
	remembered  *lru.Cache[string, string]
	subscribers []contract.Subscriber
	log         *slog.Logger
	// areExpected is set once the inlet is known to deliver tombstones. Until then, nothing is worth a warning.
	areExpected atomic.Bool
	warned      sync.Once
}

// newTombstoneKeys returns nil for an inlet that cannot deliver tombstones. Any adapter may deliver them.
func newTombstoneKeys(in broker.Inlet, topics map[string]topicDecoder, subscribers []contract.Subscriber, log *slog.Logger) *tombstoneKeys {
	deletions := in.Types[tombstoneType]
	others := slices.DeleteFunc(slices.Sorted(maps.Values(in.Types)), func(topic string) bool { return topic == deletions })
	rows := topics[cmp.Or(in.Topic, cmp.Or(others...), deletions)]
	if len(in.Adapters) == 0 || rows == nil {
		return nil
	}
	zero, err := rows.DecodeWith(readForeign, []byte("{}"))
	k := &tombstoneKeys{rows: rows, zeroKey: zero.Key, hasKeyFunction: err != nil || zero.Key != "", subscribers: subscribers, log: log}
	k.remembered, _ = lru.New[string, string](maxRememberedKeys) // fails only for a size below 1
	if deletions != "" {
		k.expectOn(deletions)
	}
	return k
}

// expectOn records that the inlet delivers tombstones to a topic. The first call warns of subscribers that cannot get them in order.
func (k *tombstoneKeys) expectOn(topic string) {
	if k.areExpected.Swap(true) {
		return
	}
	for _, s := range k.subscribers {
		if subscribesTo(s, topic) && !subscribesTo(s, k.rows.Info().Name) {
			k.log.Warn("a subscriber gets tombstones but not their rows, so it may get a deletion first", "subscriber", s.Name,
				"hint", "handle both topics with modules.On, both with modules.Job, or both in one modules.Subscribe")
		}
	}
}

// eventKey returns the event key of a tombstone. For a row it returns ownKey, and makes sure that the row's tombstone gets it too. A
// tombstone also keeps ownKey if the program has chosen that instead of the record key.
func (k *tombstoneKeys) eventKey(recordKey, ownKey string, isTombstone bool) string {
	key, isRemembered := k.remembered.Get(tenancy.ForeignKey(recordKey))
	if !isRemembered {
		key = tenancy.ForeignKey(k.derive(recordKey))
	}
	if key != ownKey && (!isTombstone || ownKey != tenancy.ForeignKey(defaultEventKey(recordKey))) {
		key = ownKey
		k.remembered.Add(tenancy.ForeignKey(recordKey), key)
	}
	if k.areExpected.Load() && k.remembered.Len() > 0 {
		k.warned.Do(func() {
			k.log.Warn("a message's event key does not follow from its record key, so a tombstone may overtake its row",
				"hint", "make the topic's Key use only the fields of the record key, and give a tombstone no other key")
		})
	}
	return key
}

// derive returns the event key that a record key stands for, such as r1 for Debezium's {"account":"r1"}.
func (k *tombstoneKeys) derive(recordKey string) string {
	var members map[string]json.RawMessage
	if fact, err := k.rows.DecodeWith(readForeign, []byte(recordKey)); err == nil && fact.Key != k.zeroKey {
		return fact.Key
	} else if k.hasKeyFunction && json.Unmarshal([]byte(recordKey), &members) == nil && len(members) == 1 {
		return cmp.Or(strings.Trim(string(slices.Collect(maps.Values(members))[0]), `"`), recordKey)
	}
	return defaultEventKey(recordKey)
}

// defaultEventKey returns the event key of a message that has nothing but a record key.
func defaultEventKey(recordKey string) string {
	record, _ := broker.Message{Key: recordKey}.Event() // it writes a binary key as text
	return record.Key()
}
