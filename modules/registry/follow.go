package registry

import (
	"context"
	"errors"
	"reflect"
	"time"
)

// Follower keeps a copy of a registry's catalogue by asking for changes. While no registry node answers it knows what it knew
// last, and it gives the leases back to a registry that was started without them. It belongs to one goroutine.
type Follower struct {
	// Service is asked.
	Service Service
	// Told gets changes in their order, each instance once and none that is as it was. First says that they are all there is, for
	// somebody who knew nothing.
	Told func(changes []Change, first bool)
	// Failed is told why nobody answered, each time; it may be nil.
	Failed func(error)

	known map[instanceKey]*Instance
	// cursor is the mark of the last reply, node who gave it, "" for nobody in particular.
	cursor      ChangesRequest
	node        string
	firstUpdate bool
	// maybeIncomplete says that there may be less than is known: the node that told had been started a short while before.
	maybeIncomplete bool
	// retained are leases from before the registry was started that have not been registered again.
	retained map[instanceKey]retainedLease
	// pendingRecall are those of them that the node has still to be told of.
	pendingRecall []instanceKey
}

// retainedLease is how long a lease lasts if nobody renews it.
type retainedLease struct {
	until time.Time
	// restored says that the registry has it again, and will tell when it ends.
	restored bool
}

type instanceKey struct{ service, id string }

const (
	pollWait      = 15 * time.Second
	pollGrace     = 5 * time.Second
	minRetryDelay = 200 * time.Millisecond
	maxRetryDelay = 2 * time.Second
	// recallPageSize is how many leases one call gives back: each has up to 10 KB.
	recallPageSize = 100
)

// Run follows until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	f.known, f.retained, f.firstUpdate = make(map[instanceKey]*Instance), make(map[instanceKey]retainedLease), true
	retryDelay := minRetryDelay
	for ctx.Err() == nil {
		if err := f.poll(ctx); err == nil {
			retryDelay = minRetryDelay
			continue
		} else if f.Failed != nil && ctx.Err() == nil {
			f.Failed(err)
		}
		f.node = "" // another one may know
		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
		retryDelay = min(2*retryDelay, maxRetryDelay)
	}
}

// poll makes one call, or as many as a snapshot has parts.
func (f *Follower) poll(ctx context.Context) error {
	r, batch := f.cursor, f.pendingRecall[:min(len(f.pendingRecall), recallPageSize)]
	r.Recall = f.recallRequest(batch)
	reply, err := f.requestChanges(ctx, r)
	if err != nil {
		return err
	}
	f.pendingRecall = f.pendingRecall[len(batch):]
	changes, recalled, snapshot, boot := reply.Changes, reply.Recalled, reply.Snapshot, reply.Boot
	for reply.More {
		if reply, err = f.requestChanges(ctx, ChangesRequest{Boot: boot, Seq: reply.Seq}); err != nil {
			return err
		}
		if reply.Snapshot || reply.Boot != boot {
			f.cursor = ChangesRequest{}
			return errSnapshotInterrupted
		}
		changes, recalled = append(changes, reply.Changes...), append(recalled, reply.Recalled...)
	}
	f.cursor = ChangesRequest{Boot: reply.Boot, Seq: reply.Seq}
	if snapshot {
		changes = f.diffSnapshot(changes, reply)
		f.maybeIncomplete = reply.Learning
	} else if f.maybeIncomplete && !reply.Learning {
		f.cursor = ChangesRequest{}
	}
	f.applyChanges(append(f.expireRetained(), changes...)) // who is back is told of later
	for _, p := range recalled {
		f.retained[instanceKey{p.Service, p.ID}] = retainedLease{until: time.Now().Add(p.Left), restored: true}
	}
	return nil
}

// recallRequest returns those of some leases that the registry still lacks, and nil for an empty list.
func (f *Follower) recallRequest(keys []instanceKey) *Recall {
	if len(keys) == 0 {
		return nil
	}
	r := &Recall{}
	for _, n := range keys {
		if s, ok := f.retained[n]; ok && !s.restored {
			i := f.known[n]
			r.Records = append(r.Records, Record{
				Service: n.service, ID: n.id, Left: time.Until(s.until), Since: i.Since, Health: i.Health,
				Registration: Registration{Address: i.Address, Version: i.Version, Dependencies: i.Dependencies, Metadata: i.Metadata, Tags: i.Tags, TTL: i.TTL},
			})
		}
	}
	return r
}

// expireRetained are the instances of which the node that told would know by now.
func (f *Follower) expireRetained() (gone []Change) {
	for n, s := range f.retained {
		switch {
		case time.Now().Before(s.until):
		case s.restored:
			delete(f.retained, n)
		default:
			gone = append(gone, Change{Service: n.service, ID: n.id})
		}
	}
	return gone
}

// errSnapshotInterrupted says that another node, or another run of it, answered in the middle of a snapshot.
var errSnapshotInterrupted = errors.New("another registry node answered in the middle of a snapshot")

// requestChanges calls the node that knows the mark, or any.
func (f *Follower) requestChanges(ctx context.Context, r ChangesRequest) (reply ChangesReply, err error) {
	r.Wait = int(pollWait / time.Millisecond)
	switch {
	case r.Recall != nil:
		r.Wait = 0
	case f.maybeIncomplete:
		r.Wait = int(maxRetryDelay / time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, pollWait+pollGrace)
	defer cancel()
	if f.node == "" {
		reply, err = f.Service.Changes(ctx, r)
	} else {
		reply, err = f.Service.ChangesAt(ctx, f.node, r)
	}
	if err == nil {
		f.node = reply.Node
	}
	return reply, err
}

// diffSnapshot turns a snapshot into changes of what is known. A missing lease that is longer than the usual stays for its own time where the
// node has not been told of leases for so long. Anything else that is missing stays while the node is learning.
func (f *Follower) diffSnapshot(snapshot []Change, last ChangesReply) (changes []Change) {
	inSnapshot := make(map[instanceKey]bool, len(snapshot))
	for _, c := range snapshot {
		inSnapshot[instanceKey{c.Service, c.ID}] = true
	}
	f.pendingRecall = nil
	for n, i := range f.known {
		switch {
		case inSnapshot[n]:
		case last.Hears > 0 && i.TTL > max(last.Hears, DefaultTTL):
			until := time.Now().Add(time.Duration(i.TTL-last.Hears) * time.Second)
			if before, ok := f.retained[n]; ok && before.until.Before(until) { // another start makes no lease longer
				until = before.until
			}
			f.retained[n], f.pendingRecall = retainedLease{until: until}, append(f.pendingRecall, n)
		case last.Learning:
		default:
			changes = append(changes, Change{Service: n.service, ID: n.id})
		}
	}
	return append(changes, snapshot...)
}

// applyChanges passes on what is news: of an instance that is there twice, the later; nothing of one that is as it was. Another node's
// snapshot is mostly what is known already, and would otherwise go to everybody who watches.
func (f *Follower) applyChanges(changes []Change) {
	last := make(map[instanceKey]int, len(changes))
	for i, c := range changes {
		last[instanceKey{c.Service, c.ID}] = i
	}
	var updates []Change
	for i, c := range changes {
		n := instanceKey{c.Service, c.ID}
		previous, known := f.known[n]
		delete(f.retained, n)
		switch {
		case last[n] != i || c.Instance == nil && !known || c.Instance != nil && known && reflect.DeepEqual(previous, c.Instance):
			continue
		case c.Instance == nil:
			delete(f.known, n)
		default:
			f.known[n] = c.Instance
		}
		updates = append(updates, c)
	}
	if len(updates) > 0 || f.firstUpdate {
		f.Told(updates, f.firstUpdate)
		f.firstUpdate = false
	}
}
