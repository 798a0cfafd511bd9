package eventlog

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// stuckRetryDelay is the pause between two attempts to move a staged event.
const stuckRetryDelay = 5 * time.Second

// stuckEvents remembers the staged events that could not be moved, until their next attempt. Their rows stay in the staging table.
type stuckEvents struct {
	mu   sync.Mutex
	list []model.Entry
}

func (s *stuckEvents) add(e model.Event, reason error) {
	e.ID = e.Timer // the ID of the row
	e.Data = nil
	entry := model.Entry{
		Event: e, Subscriber: model.StagedPrefix + e.Topic, State: model.Retrying,
		Due: time.Now().Add(stuckRetryDelay), Reason: model.FirstLine(reason.Error(), model.MaxReasonLength),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, entry)
}

func (s *stuckEvents) entries() []model.Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(e model.Entry) bool { return time.Now().After(e.Due) })
	return slices.Clone(s.list)
}

// keys returns the keys without their tenants, because a row from events.PublishIn gets its tenant only when it is moved.
func (s *stuckEvents) keys() []string {
	keys := []string{} // nil would be NULL
	for _, e := range s.entries() {
		keys = append(keys, tenancy.PlainKey(e.Event.Key))
	}
	return keys
}

// firstError names the event that has failed first. It returns nil if there is none.
func (s *stuckEvents) firstError() error {
	entries := s.entries()
	if len(entries) == 0 {
		return nil
	}
	return fmt.Errorf("the row with the id %s in holon_staged holds back its key: %s", entries[0].Event.ID, entries[0].Reason)
}
