package watching

import (
	"container/list"

	"holon/transport/runtime/tenancy"
)

// backlog holds events in their order, and knows each tenant's share of them. The zero value is empty.
type backlog struct {
	// events holds ownedEvent values, oldest first.
	events list.List
	bytes  int
	shares map[tenancy.Tenant]*share
}

type ownedEvent struct {
	event

	owner tenancy.Tenant
}

// share is one tenant's part of a backlog, oldest first.
type share struct {
	events []*list.Element
	bytes  int
}

func (b *backlog) len() int { return b.events.Len() }

func (b *backlog) add(e ownedEvent) {
	if b.shares == nil {
		b.shares = make(map[tenancy.Tenant]*share)
	}
	s := b.shares[e.owner]
	if s == nil {
		s = new(share)
		b.shares[e.owner] = s
	}
	s.events = append(s.events, b.events.PushBack(e))
	s.bytes += len(e.Data)
	b.bytes += len(e.Data)
}

// oldest returns the first event. The backlog must not be empty.
func (b *backlog) oldest() ownedEvent { return b.events.Front().Value.(ownedEvent) }

// removeOldestOf removes the first event of a tenant, which must have one.
func (b *backlog) removeOldestOf(owner tenancy.Tenant) {
	s := b.shares[owner]
	e := b.events.Remove(s.events[0]).(ownedEvent)
	s.events[0] = nil
	s.events = s.events[1:]
	s.bytes -= len(e.Data)
	b.bytes -= len(e.Data)
	if len(s.events) == 0 {
		delete(b.shares, owner)
	}
}

// largestOwner returns the tenant whose share is the largest by a measure.
func (b *backlog) largestOwner(size func(*share) int) (owner tenancy.Tenant) {
	largest := -1
	for t, s := range b.shares {
		if size(s) > largest {
			owner = t
			largest = size(s)
		}
	}
	return owner
}
