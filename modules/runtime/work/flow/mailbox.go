package flow

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"
)

// event is an event that waits for an await.
type event struct {
	// ID counts the run's events in pages from 1. It is 0 for an event in the row.
	ID      int             `json:"id"`
	Topic   string          `json:"topic"`
	Arrived time.Time       `json:"arrived"`
	Data    json.RawMessage `json:"data"`
}

// mailbox holds the events that no step of a run has taken yet. It includes those in pages only after these were loaded.
type mailbox struct {
	// waiting has the events of each topic in the order of their arrival. taken has the events in pages that were removed since the last save.
	waiting, taken []*event
	// removed has all events that were removed since the last save that has succeeded.
	removed []*event
}

// Choice is one kind of event that ends an await.
type Choice struct {
	Topic string
	// Since discards the events that have arrived earlier.
	Since time.Time
	// New returns a pointer to a zero event, of the kind that the other functions get. Accept reports whether an event is wanted, and may
	// be nil. Receive gets the chosen event.
	New     func() any
	Accept  func(event any) bool
	Receive func(event any)
}

// takeFirst removes and returns the event that has arrived first among the wanted ones, or else nil.
func (m *mailbox) takeFirst(choices []Choice, isAccepted func(Choice, json.RawMessage) bool) *event {
	var first *event
	for _, c := range choices {
		m.remove(func(e *event) bool { return e.Topic == c.Topic && e.Arrived.Before(c.Since) })
		i := slices.IndexFunc(m.waiting, func(e *event) bool { return e.Topic == c.Topic && isAccepted(c, e.Data) })
		if i < 0 {
			continue
		}
		if first == nil || m.waiting[i].Arrived.Before(first.Arrived) {
			first = m.waiting[i]
		}
	}
	m.remove(func(e *event) bool { return e == first })
	return first
}

func (m *mailbox) remove(isGone func(*event) bool) {
	for _, e := range m.waiting {
		if !isGone(e) {
			continue
		}
		m.removed = append(m.removed, e)
		if e.ID != 0 {
			m.taken = append(m.taken, e)
		}
	}
	m.waiting = slices.DeleteFunc(m.waiting, isGone)
}

// countStored returns how many events have waited at the last save.
func (m *mailbox) countStored() int { return len(m.waiting) + len(m.removed) }

// repeatRemovals removes the events that an earlier copy of the mailbox has lost since its last save.
func (m *mailbox) repeatRemovals(earlier mailbox) {
	for _, gone := range earlier.removed {
		i := slices.IndexFunc(m.waiting, func(e *event) bool { return e.Topic == gone.Topic && bytes.Equal(e.Data, gone.Data) })
		if i >= 0 {
			same := m.waiting[i]
			m.remove(func(e *event) bool { return e == same })
		}
	}
}

// inRow returns the waiting events that are in no page.
func (m *mailbox) inRow() (events []*event) {
	for _, e := range m.waiting {
		if e.ID == 0 {
			events = append(events, e)
		}
	}
	return events
}

func (m *mailbox) countInRow(topic string) int {
	return len(slices.DeleteFunc(m.inRow(), func(e *event) bool { return e.Topic != topic }))
}

// forgetPages moves all events back to the row.
func (m *mailbox) forgetPages() {
	for _, e := range m.waiting {
		e.ID = 0
	}
}
