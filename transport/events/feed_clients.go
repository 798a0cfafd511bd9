package events

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// maxFeedLag is how many events a client of a Feed may fall behind before it is disconnected.
const maxFeedLag = 1024

// feedClients holds the clients of a Feed, and the events that they have yet to read. Each tenant with clients has its own ring, so its
// events neither wake nor overrun the clients of another.
type feedClients[E any] struct {
	mu sync.Mutex
	// tenantName is empty until a sender or a client has had a marked context; see [tenancy.Name.Mark].
	tenantName tenancy.Name
	// rings is keyed by the tenant's ID, which is empty for the clients without one.
	rings map[string]*feedRing[E]
}

// feedRing holds the latest events for the clients of one tenant.
type feedRing[E any] struct {
	tenantID string
	clients  map[*feedClient[E]]struct{}
	// Events are numbered, and event n is at index n % maxFeedLag of recent. sent is the number of the next event.
	recent  []E
	sent    int
	changed wake.Signal
}

// feedClient is one reader of a Feed. feedClients.mu guards its fields.
type feedClient[E any] struct {
	// values are the encoded values of the client's context.
	values string
	// ring is nil once the client has been removed. next is the number of the next event to read.
	ring *feedRing[E]
	next int
}

// add connects a client, which gets the events that are sent from now on. It also returns the client's tenant.
func (f *feedClients[E]) add(ctx context.Context) (*feedClient[E], tenancy.Tenant) {
	f.mu.Lock()
	defer f.mu.Unlock()
	tenant := f.tenantOf(ctx)
	c := &feedClient[E]{values: callctx.EncodedValuesOf(ctx)}
	f.join(c, tenant.ID)
	return c, tenant
}

// remove disconnects a client. It may be called repeatedly.
func (f *feedClients[E]) remove(c *feedClient[E]) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.ring != nil {
		f.leave(c)
	}
}

// removeAll disconnects the clients of the tenant of ctx, or all clients if it has none.
func (f *feedClients[E]) removeAll(ctx context.Context) {
	f.mu.Lock()
	defer f.mu.Unlock()
	tenantID := f.tenantOf(ctx).ID
	for id, ring := range f.rings {
		if tenantID != "" && tenantID != id {
			continue
		}
		for c := range ring.clients {
			f.leave(c)
		}
		ring.changed.Send()
	}
}

// send gives an event to the clients of its tenant. An event without a tenant is for all clients if its module has no tenants.
func (f *feedClients[E]) send(ctx context.Context, e E) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch id := f.tenantOf(ctx).ID; {
	case id != "":
		if ring := f.rings[id]; ring != nil {
			ring.add(e)
		}
	case f.tenantName == "" || tenancy.IsShared(ctx):
		for _, ring := range f.rings {
			ring.add(e)
		}
	}
}

// read returns a client's new events, and a channel that is closed when there may be more. It returns ErrMissed if the client has been
// removed, or has fallen too far behind.
func (f *feedClients[E]) read(c *feedClient[E]) (batch []E, changed <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ring := c.ring
	if ring == nil || ring.sent-c.next > maxFeedLag {
		return nil, nil, ErrMissed
	}
	batch = make([]E, 0, ring.sent-c.next)
	for ; c.next < ring.sent; c.next++ {
		batch = append(batch, ring.recent[c.next%maxFeedLag])
	}
	return batch, ring.changed.Next(), nil
}

// tenantOf returns the tenant of a sender or a client. The caller holds mu, as for the following methods.
func (f *feedClients[E]) tenantOf(ctx context.Context) tenancy.Tenant {
	if name := cmp.Or(f.tenantName, tenancy.NameOf(ctx)); name != f.tenantName {
		f.tenantName = name
		f.regroup()
	}
	return f.tenantName.Of(ctx)
}

// regroup moves the clients that have connected before the feed knew which value is the tenant. A client with unread events is
// disconnected, because these may belong to any tenant.
func (f *feedClients[E]) regroup() {
	ring := f.rings[""]
	if ring == nil {
		return
	}
	clients := slices.Collect(maps.Keys(ring.clients))
	for _, c := range clients {
		f.leave(c)
	}
	for _, c := range clients {
		if tenant := f.tenantName.In(c.values); c.next == ring.sent && !tenant.IsAll {
			f.join(c, tenant.ID)
		}
	}
	ring.changed.Send()
}

func (f *feedClients[E]) join(c *feedClient[E], tenantID string) {
	if f.rings == nil {
		f.rings = make(map[string]*feedRing[E])
	}
	ring := f.rings[tenantID]
	if ring == nil {
		ring = &feedRing[E]{tenantID: tenantID, clients: make(map[*feedClient[E]]struct{})}
		f.rings[tenantID] = ring
	}
	ring.clients[c] = struct{}{}
	c.ring = ring
	c.next = ring.sent
}

func (f *feedClients[E]) leave(c *feedClient[E]) {
	delete(c.ring.clients, c)
	if len(c.ring.clients) == 0 {
		delete(f.rings, c.ring.tenantID)
	}
	c.ring = nil
}

func (r *feedRing[E]) add(e E) {
	if len(r.recent) < maxFeedLag {
		r.recent = append(r.recent, e)
	} else {
		r.recent[r.sent%maxFeedLag] = e
	}
	r.sent++
	r.changed.Send()
}
