package jobs

import (
	"context"
	"slices"
	"sync"
)

// slots is a semaphore for running jobs that is fair to tenants. A free slot goes to the waiting tenant that has the fewest, and the last
// slots only to a tenant that has none (see [ReservedPlaces]). The jobs of one tenant get slots in the order of their arrival.
type slots struct {
	limit int

	mu       sync.Mutex
	taken    int
	byTenant map[string]int
	// waiting has only requests that cannot be granted now.
	waiting []*slotRequest
}

// slotRequest is a job's place in the queue for a slot. granted is closed when the job has the slot.
type slotRequest struct {
	tenant  string
	granted chan struct{}
}

func newSlots(limit int) *slots { return &slots{limit: limit, byTenant: make(map[string]int)} }

// isFullFor reports whether a job of the tenant would have to wait. A nil semaphore has no limit.
func (s *slots) isFullFor(tenant string) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.hasRoomFor(tenant)
}

// takeOrQueue takes a slot and returns nil, or else returns a request, which the caller must pass to await.
func (s *slots) takeOrQueue(tenant string) *slotRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasRoomFor(tenant) {
		s.take(tenant)
		return nil
	}
	r := &slotRequest{tenant: tenant, granted: make(chan struct{})}
	s.waiting = append(s.waiting, r)
	return r
}

// await waits until a request is granted or ctx ends, and reports whether the job has a slot.
func (s *slots) await(ctx context.Context, r *slotRequest) bool {
	select {
	case <-r.granted:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.waiting, r)
	if i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
	return i < 0
}

// release frees a tenant's slot, and passes it on.
func (s *slots) release(tenant string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken--
	s.byTenant[tenant]--
	if s.byTenant[tenant] == 0 {
		delete(s.byTenant, tenant)
	}
	for i := s.nextRequest(); i >= 0; i = s.nextRequest() {
		s.take(s.waiting[i].tenant)
		close(s.waiting[i].granted)
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
}

// nextRequest returns the index of the request to grant, or -1. The caller holds mu.
func (s *slots) nextRequest() int {
	next := -1
	for i, r := range s.waiting {
		hasFewer := next < 0 || s.byTenant[r.tenant] < s.byTenant[s.waiting[next].tenant]
		if hasFewer && s.hasRoomFor(r.tenant) {
			next = i
		}
	}
	return next
}

// hasRoomFor reports whether a tenant may take a slot. Jobs of no tenant may take all. The caller holds mu.
func (s *slots) hasRoomFor(tenant string) bool {
	if tenant == "" || s.byTenant[tenant] == 0 {
		return s.taken < s.limit
	}
	return s.taken < s.limit-ReservedPlaces(s.limit)
}

// take counts a slot. The caller holds mu.
func (s *slots) take(tenant string) {
	s.taken++
	s.byTenant[tenant]++
}
