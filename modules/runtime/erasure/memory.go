package erasure

import (
	"maps"
	"slices"
	"sync"

	"holon/modules/runtime/erasure/records"
)

// memory holds what a participant knows without its database: the records as it has last read them, and what it does about them. It is
// safe for concurrent use.
type memory struct {
	mu         sync.Mutex
	records    map[string]records.Record
	activities map[string]activity
	// sum and sharedSum add up the checksums of the records, and of their shared parts.
	sum, sharedSum int64
}

// activity completes a sentence that begins with the module's name. The zero value means that the module waits for others.
type activity struct {
	text      string
	isFailing bool
}

func newMemory() *memory {
	return &memory{records: make(map[string]records.Record), activities: make(map[string]activity)}
}

func (m *memory) record(tenant string) records.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.records[tenant]
}

func (m *memory) all() []records.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.records))
}

// replace stores r, and returns the record that it has replaced.
func (m *memory) replace(r records.Record) records.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.records[r.Tenant]
	if before.Exists() {
		m.sum -= before.Checksum()
		m.sharedSum -= before.Erasure.Checksum()
	}
	m.records[r.Tenant] = r
	m.sum += r.Checksum()
	m.sharedSum += r.Erasure.Checksum()
	return before
}

func (m *memory) checksum() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sum
}

func (m *memory) sharedChecksum() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sharedSum
}

func (m *memory) activity(tenant string) activity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.activities[tenant]
}

func (m *memory) setActivity(tenant string, a activity) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a == (activity{}) {
		delete(m.activities, tenant)
		return
	}
	m.activities[tenant] = a
}

// failures returns the text of each failing activity, by tenant.
func (m *memory) failures() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	failures := make(map[string]string)
	for tenant, a := range m.activities {
		if a.isFailing {
			failures[tenant] = a.text
		}
	}
	return failures
}

// page returns up to limit entries, in the order of their tenants and after the given one.
func (m *memory) page(after string, limit int) (entries []entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, tenant := range slices.Sorted(maps.Keys(m.records)) {
		if tenant > after && len(entries) < limit {
			entries = append(entries, entry{m.records[tenant], m.activities[tenant].text})
		}
	}
	return entries
}
