package broker_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
)

// history maps each key to its versions, in the order in which they were sent, received or handled.
type history map[string][]int64

func (h history) add(changes ...change) {
	for _, c := range changes {
		h[c.Key] = append(h[c.Key], c.Version)
	}
}

// next adds and returns the next version of each key.
func (h history) next(keys ...string) (changes []change) {
	for _, key := range keys {
		c := newChange(key, int64(len(h[key])+1))
		h.add(c)
		changes = append(changes, c)
	}
	return changes
}

// nextN calls next n times, and returns all the changes.
func (h history) nextN(n int, keys ...string) []change { return h.next(slices.Repeat(keys, n)...) }

func (h history) count() (n int) {
	for _, versions := range h {
		n += len(versions)
	}
	return n
}

// diff returns an error that describes the first difference between h and got, or nil if they are equal.
func (h history) diff(got history) error {
	for _, key := range slices.Sorted(maps.Keys(got)) {
		times := make(map[int64]int)
		for _, v := range h[key] {
			times[v]++
		}
		for _, v := range got[key] {
			if times[v]--; times[v] < 0 {
				return fmt.Errorf("key %s has version %d once too often", key, v)
			}
		}
	}
	if missing := h.count() - got.count(); missing > 0 {
		return fmt.Errorf("%d of %d events are missing", missing, h.count())
	}
	for _, key := range slices.Sorted(maps.Keys(h)) {
		for i, v := range h[key] {
			if got[key][i] != v {
				return fmt.Errorf("key %s is out of order: version %d came in place of %d", key, got[key][i], v)
			}
		}
	}
	return nil
}

func numberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// firstArrivals returns the history of the keys with a prefix without duplicates, and the number of duplicates. It returns an error if
// a duplicate has a new ID, or if two different events share an ID.
func firstArrivals(received []broker.Event, prefix string) (h history, repeats int, err error) {
	h = history{}
	ids, changes := map[change]string{}, map[string]change{}
	for _, e := range received {
		if !strings.HasPrefix(e.Key(), prefix) {
			continue
		}
		var c change
		if err := json.Unmarshal(e.Data, &c); err != nil || c != newChange(e.Key(), c.Version) {
			return nil, 0, fmt.Errorf("event %s of key %s has damaged data: %s", e.ID(), e.Key(), e.Data)
		}
		id, repeated := ids[c]
		other, taken := changes[e.ID()]
		switch {
		case repeated && id != e.ID():
			return nil, 0, fmt.Errorf("version %d of key %s came with the ids %s and %s", c.Version, c.Key, id, e.ID())
		case repeated:
			repeats++
		case taken:
			return nil, 0, fmt.Errorf("the keys %s and %s have events with the same id %s", other.Key, c.Key, e.ID())
		default:
			ids[c], changes[e.ID()] = e.ID(), c
			h.add(c)
		}
	}
	return h, repeats, nil
}

// cloudEvents returns the changes as an external system would send them. Each ID is derived from the key and the version.
func cloudEvents(changes []change) (all []broker.Event) {
	for _, c := range changes {
		data, _ := json.Marshal(c) // strings and a number always encode
		all = append(all, broker.Event{Data: data, Attributes: map[string]string{
			"specversion": "1.0", "id": fmt.Sprint(c.Key, ".", c.Version), "source": "bank", "type": "com.example.paid",
			"subject": c.Key, "partitionkey": c.Key, "datacontenttype": "application/json", "time": "2026-01-02T03:04:05Z",
		}})
	}
	return all
}

func TestHistoryFindsEachFault(t *testing.T) {
	want := history{}
	sent := cloudEvents(want.nextN(2, "a", "b"))
	a1, b1, a2, b2 := sent[0], sent[1], sent[2], sent[3]
	withID := func(e broker.Event, id string) broker.Event {
		e.Attributes = maps.Clone(e.Attributes)
		e.Attributes["id"] = id
		return e
	}
	for fault, received := range map[string][]broker.Event{
		"1 of 4 events are missing": {a1, b1, a2, a2},
		"key a is out of order":     {a2, b1, a1, a2, b2},
		"came with the ids":         {a1, b1, a2, b2, withID(a1, "other")},
		"with the same id":          {a1, b1, a2, withID(b2, a1.ID())},
		"once too often":            append(cloudEvents([]change{newChange("c", 1)}), sent...),
		"damaged data":              {{Attributes: a1.Attributes, Data: b1.Data}},
	} {
		got, _, err := firstArrivals(received, "")
		if err == nil {
			err = want.diff(got)
		}
		require.ErrorContains(t, err, fault)
	}
	got, repeats, err := firstArrivals([]broker.Event{b1, a1, a2, a1, b2}, "")
	require.NoError(t, err)
	require.NoError(t, want.diff(got))
	require.Equal(t, 1, repeats)
	require.ErrorContains(t, want.diff(history{"a": {1, 1, 2}, "b": {1}}), "once too often")
}
