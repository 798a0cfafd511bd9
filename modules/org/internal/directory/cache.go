package directory

import (
	"maps"
	"sync"
	"time"

	"holon/modules/org"
)

const (
	// maxPollAge is how long results count after the beginning of the last successful poll. A change is missed only by polls that began
	// before it, so it takes effect within this time.
	maxPollAge = 3 * time.Second
	// maxEntryAge lets the cache of an unused gateway become empty, which ends its polls.
	maxEntryAge = time.Minute
	maxEntries  = 50_000
)

// cache holds the module's results, by their org.AccessQuery or org.KeyQuery. Each includes all changes of its organisation up to position.
type cache struct {
	mu       sync.RWMutex
	entries  map[any]entry
	position org.Position
	// currentAt is a time at which the module had no change after position.
	currentAt time.Time
	// lostAt is when a poll last found that the module had lost changes.
	lostAt time.Time
	// changedAt has the times of this gateway's own changes, by organisation, until a poll has reported them.
	changedAt map[string]time.Time
}

type entry struct {
	access org.Access
	// readAt is when the call began.
	readAt time.Time
}

func (c *cache) isUsable() bool { return len(c.entries) > 0 && time.Since(c.currentAt) < maxPollAge }

func (c *cache) get(query any) (org.Access, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e, ok := c.entries[query]
	return e.access, ok && c.isUsable() && e.readAt.After(c.changedAt[e.access.Org])
}

func (c *cache) invalidate(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isUsable() {
		c.changedAt[id] = time.Now()
	}
}

// put stores the result of a call that began at a time, unless the polls could have passed a change that the result lacks.
func (c *cache) put(query any, a org.Access, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case began.Before(c.lostAt):
		return
	case !c.isUsable():
		c.entries = make(map[any]entry)
		c.changedAt = make(map[string]time.Time)
		c.position = a.Position
		c.currentAt = began
	case a.Position.Seq < c.position.Seq:
		return
	}
	if len(c.entries) >= maxEntries {
		for random := range c.entries {
			delete(c.entries, random)
			break
		}
	}
	c.entries[query] = entry{access: a, readAt: began}
}

// nextPoll returns the position after which to poll. If no result is usable, it frees them all and returns false.
func (c *cache) nextPoll() (org.Position, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isUsable() {
		c.entries = nil
	}
	return c.position, c.entries != nil
}

// apply drops the results that have changed or aged, by the reply to a poll that began at a time.
func (c *cache) apply(after org.Position, changes org.Changes, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes.IsLost {
		c.entries = nil
		c.lostAt = time.Now()
		return
	}
	if after != c.position { // put has begun anew meanwhile
		return
	}
	isChanged := make(map[string]bool)
	for _, id := range changes.Orgs {
		isChanged[id] = true
	}
	oldest := began.Add(-maxEntryAge)
	maps.DeleteFunc(c.entries, func(_ any, e entry) bool { return isChanged[e.access.Org] || e.readAt.Before(oldest) })
	maps.DeleteFunc(c.changedAt, func(_ string, at time.Time) bool { return at.Before(began) })
	c.position = changes.Position
	c.currentAt = began
}
