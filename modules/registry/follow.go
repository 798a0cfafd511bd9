package registry

import (
	"context"
	"errors"
	"reflect"
	"time"
)

// Follower keeps a copy of the registry's catalog by polling for changes. While no registry node responds, the follower keeps its last
// copy. If the registry restarts and loses its leases, the follower sends them back (see [Recall]). A Follower must be used by one
// goroutine only.
type Follower struct {
	// Service is the registry to poll.
	Service Service
	// Told is the callback that receives each batch of changes, in order. A batch has each changed instance once. In the first call,
	// first is true and the batch lists all instances.
	Told func(changes []Change, first bool)
	// Failed is called with the error of each failed poll. It may be nil.
	Failed func(error)

	known map[instanceKey]*Instance
	// cursor is the position in the registry's change log from which to poll next. node is the registry node whose log that is. If
	// node is empty, any node may reply.
	cursor      ChangesRequest
	node        string
	firstUpdate bool
	// maybeIncomplete is true if the last snapshot came from a registry node that had just started, and so might lack leases.
	// Instances that are missing from such a snapshot are kept. A new snapshot is requested once that node has caught up.
	maybeIncomplete bool
	// retained has the leases from before the registry restarted whose instances have not registered again.
	retained map[instanceKey]cachedLease
	// pendingRecall lists the cached leases that a restarted registry has lost, and that still have to be sent back to it.
	pendingRecall []instanceKey
}

// cachedLease describes a lease that this client keeps in its cache, although the registry has lost it in a restart. It expires
// unless its instance registers again.
type cachedLease struct {
	until time.Time
	// restored is true if the registry has the lease again, and will therefore report its expiry.
	restored bool
}

type instanceKey struct{ service, id string }

const (
	pollWait      = 15 * time.Second
	pollGrace     = 5 * time.Second
	minRetryDelay = 200 * time.Millisecond
	maxRetryDelay = 2 * time.Second
	// recallPageSize is how many leases one call sends back. Each lease may have up to 10 KB.
	recallPageSize = 100
)

// Run polls the registry until ctx ends. It retries failed polls with a backoff.
func (f *Follower) Run(ctx context.Context) {
	f.known, f.retained, f.firstUpdate = make(map[instanceKey]*Instance), make(map[instanceKey]cachedLease), true
	retryDelay := minRetryDelay
	for ctx.Err() == nil {
		if err := f.poll(ctx); err == nil {
			retryDelay = minRetryDelay
			continue
		} else if f.Failed != nil && ctx.Err() == nil {
			f.Failed(err)
		}
		f.node = "" // Another registry node may be reachable.
		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
		retryDelay = min(2*retryDelay, maxRetryDelay)
	}
}

// poll requests the next changes, with all their pages, and applies them.
func (f *Follower) poll(ctx context.Context) error {
	r, batch := f.cursor, f.pendingRecall[:min(len(f.pendingRecall), recallPageSize)]
	r.Recall = f.buildLeaseRestoreRequest(batch)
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
	f.applyChanges(append(f.expireCachedLeases(), changes...)) // Removals come first, so that an instance which has registered again stays.
	for _, p := range recalled {
		f.retained[instanceKey{p.Service, p.ID}] = cachedLease{until: time.Now().Add(p.Left), restored: true}
	}
	return nil
}

// buildLeaseRestoreRequest builds the message that sends cached leases back to a restarted registry. It skips leases that the registry
// has already restored, and returns nil if keys is empty.
func (f *Follower) buildLeaseRestoreRequest(keys []instanceKey) *Recall {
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

// expireCachedLeases removes the expired leases that this client has kept across a restart of the registry, and returns a change for
// each removal. It skips leases that the registry has restored, because the registry reports their expiry itself.
func (f *Follower) expireCachedLeases() (gone []Change) {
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

// errSnapshotInterrupted means that another registry node took over, or that the node restarted, while a snapshot was being fetched
// page by page.
var errSnapshotInterrupted = errors.New("another registry node answered in the middle of a snapshot")

// requestChanges calls the node that sent the last reply, or any node if there is none.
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

// diffSnapshot compares a full list of instances from the registry with the cached copy, and returns the changes to apply. An instance
// that is missing from the list is removed. There are two exceptions if the registry node has started recently:
//   - A lease may not have been renewed yet, if its TTL exceeds both the default and the time for which the node has been receiving
//     leases. The follower keeps such a lease for the rest of its TTL, and sends it back to the registry.
//   - Any other instance stays for as long as the node reports that its list may be incomplete (ChangesReply.Learning).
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
			if before, ok := f.retained[n]; ok && before.until.Before(until) { // Another restart must not extend the lease.
				until = before.until
			}
			f.retained[n], f.pendingRecall = cachedLease{until: until}, append(f.pendingRecall, n)
		case last.Learning:
		default:
			changes = append(changes, Change{Service: n.service, ID: n.id})
		}
	}
	return append(changes, snapshot...)
}

// applyChanges updates the cached copy of the catalog, and passes the changes to the callback Told. If an instance occurs twice, the
// later change wins. Unchanged instances are left out, so that a new snapshot does not send the whole catalog to every watcher.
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
