package inlets

import (
	"bytes"
	"fmt"
	"maps"
	"strings"

	"holon/modules/broker"
)

// adapt takes a message's ID from the header idHeader, if that is set, and then runs the adapters on a copy of the message. After an
// error it returns the message without the adapters' changes.
func adapt(m broker.Message, idHeader string, adapters []broker.Adapter) (adapted broker.Message, err error) {
	if id := m.Headers[strings.ToLower(idHeader)]; idHeader != "" && (id != "" || !m.Tombstone) { // most tombstones have no headers
		m.ID = id
	}
	defer func() {
		if p := recover(); p != nil {
			adapted, err = m, fmt.Errorf("an adapter panicked: %v", p)
		}
	}()
	adapted = m
	if len(adapters) > 0 {
		adapted.Attributes, adapted.Headers, adapted.Body = copyOfMap(m.Attributes), copyOfMap(m.Headers), bytes.Clone(m.Body)
	}
	for _, adapter := range adapters {
		if adapted, err = adapter(adapted); err != nil {
			return m, fmt.Errorf("an adapter refused the message: %w", err)
		}
		adapted.Attributes = copyOfMap(adapted.Attributes) // an adapter may return a nil map, and the next one may write to it
	}
	if adapted.Tombstone {
		return m, broker.ErrIgnore
	}
	return adapted, nil
}

// copyOfMap is like maps.Clone, but never returns nil.
func copyOfMap(m map[string]string) map[string]string { return maps.Collect(maps.All(m)) }
