package catalog

import (
	"container/list"
	"reflect"
	"slices"
	"sync"

	"holon/modules/registry"
	"holon/transport/runtime/wake"
)

// maxTombstones is how many removed instances the catalog remembers. A polling client that has missed an older removal gets a full
// snapshot.
const maxTombstones = 8192

// Catalog holds the current state of all instances, and the order in which they changed. It is safe for concurrent use.
type Catalog struct {
	mu sync.RWMutex
	// seq is the sequence number of the last change. It starts at 1, because a polling client sends 0 to request a snapshot. If it
	// started at 0, the client of an empty catalog would get snapshots endlessly.
	seq        uint64
	services   map[string]map[string]*entry
	index      index
	tombstones map[key]*entry
	// changeLog lists every entry once, in the order of their last changes.
	changeLog *list.List
	// prunedSeq is the sequence number of the newest removal that the catalog no longer remembers.
	prunedSeq uint64
	// changed wakes the long polls that wait for a change.
	changed wake.Signal
}

type key struct{ service, id string }

// entry is the current state of an instance, or its tombstone.
type entry struct {
	key
	instance *registry.Instance // Replaced, never modified. It is nil in a tombstone.
	seq      uint64
	element  *list.Element
}

// New returns an empty catalog.
func New() *Catalog {
	return &Catalog{
		seq: 1, services: make(map[string]map[string]*entry), index: newIndex(), tombstones: make(map[key]*entry), changeLog: list.New(),
	}
}

// Set records the current state of an instance, or its removal if instance is nil. The caller must not modify the instance afterwards.
//
// A removal is recorded even for an unknown instance, because polling clients may have it in their caches. A call that changes nothing
// gets no sequence number.
func (c *Catalog) Set(service, id string, instance *registry.Instance) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := key{service, id}
	e := c.services[service][id]
	switch {
	case e == nil && instance == nil && c.tombstones[k] != nil:
		return
	case e != nil && instance != nil && reflect.DeepEqual(*e.instance, *instance):
		return
	case e == nil && instance == nil:
		e = &entry{key: k}
		c.tombstones[k] = e
	case instance == nil:
		c.remove(e)
	case e == nil:
		e = c.add(k)
	}
	c.index.update(service, e.instance, -1)
	c.index.update(service, instance, 1)
	c.seq++
	e.instance, e.seq = instance, c.seq
	if e.element != nil {
		c.changeLog.MoveToBack(e.element)
	} else {
		e.element = c.changeLog.PushBack(e)
	}
	c.pruneTombstones()
	c.changed.Send()
}

// IsDeleted reports whether the catalog has a tombstone for the instance.
func (c *Catalog) IsDeleted(service, id string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.tombstones[key{service, id}] != nil
}

func (c *Catalog) add(k key) *entry {
	e := c.tombstones[k]
	if e == nil {
		e = &entry{key: k}
	}
	delete(c.tombstones, k)
	if c.services[k.service] == nil {
		c.services[k.service] = make(map[string]*entry)
	}
	c.services[k.service][k.id] = e
	return e
}

func (c *Catalog) remove(e *entry) {
	c.tombstones[e.key] = e
	delete(c.services[e.service], e.id)
	if len(c.services[e.service]) == 0 {
		delete(c.services, e.service)
	}
}

// pruneTombstones drops the oldest tombstones until at most maxTombstones remain.
func (c *Catalog) pruneTombstones() {
	for element := c.changeLog.Front(); element != nil && len(c.tombstones) > maxTombstones; {
		e, next := element.Value.(*entry), element.Next()
		if e.instance == nil {
			c.changeLog.Remove(element)
			delete(c.tombstones, e.key)
			c.prunedSeq = e.seq
		}
		element = next
	}
}

// Changes is a page of changes, with the most recent one last.
type Changes struct {
	// Seq is the sequence number from which to request the next page.
	Seq  uint64
	List []registry.Change
	// Snapshot is true if these changes begin a full list of the instances. An instance that appears on no page of that list does not
	// exist.
	Snapshot bool
	// More is true if there are further changes after Seq.
	More bool
}

// Seq returns the sequence number of the last change.
func (c *Catalog) Seq() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.seq
}

// Since returns at most limit changes after the sequence number seq. If seq is 0, unknown or too old, it returns the first page of a
// full snapshot, which includes the remembered removals. The returned channel is closed at the next change.
func (c *Catalog) Since(seq uint64, limit int) (changes Changes, changed <-chan struct{}) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	changes = Changes{Seq: c.seq}
	if seq == 0 || seq < c.prunedSeq || seq > c.seq {
		seq, changes.Snapshot = 0, true
	}
	var entries []*entry
	for element := c.changeLog.Back(); element != nil; element = element.Prev() {
		e := element.Value.(*entry)
		if e.seq <= seq {
			break
		}
		entries = append(entries, e)
	}
	slices.Reverse(entries)
	if len(entries) > limit {
		entries = entries[:limit]
		changes.Seq, changes.More = entries[limit-1].seq, true
	}
	changes.List = make([]registry.Change, len(entries))
	for i, e := range entries {
		changes.List[i] = registry.Change{Service: e.service, ID: e.id, Instance: e.instance}
	}
	return changes, c.changed.Next()
}
