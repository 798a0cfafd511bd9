package catalog

import (
	"container/list"
	"reflect"
	"slices"
	"sync"

	"holon/modules/registry"
	"holon/transport/wake"
)

// maxTombstones is how many goodbyes are remembered. Whoever asks for changes before the oldest of them gets all there is.
const maxTombstones = 8192

// Catalog is safe for concurrent use.
type Catalog struct {
	mu sync.RWMutex
	// seq is the number of the last change. It begins at 1: 0 is that of somebody who knows nothing, and who would, of a
	// catalogue that is empty, otherwise be told so without end.
	seq        uint64
	services   map[string]map[string]*entry
	index      index
	tombstones map[key]*entry
	// changeLog has every entry in the order of their changes.
	changeLog *list.List
	// prunedSeq is the number up to which goodbyes are forgotten.
	prunedSeq uint64
	// changed tells of changes.
	changed wake.Signal
}

type key struct{ service, id string }

// entry is how an instance is, or that it is gone.
type entry struct {
	key
	instance *registry.Instance // never changed; nil when it is gone
	seq      uint64
	element  *list.Element
}

// New returns an empty catalogue.
func New() *Catalog {
	return &Catalog{
		seq: 1, services: make(map[string]map[string]*entry), index: newIndex(), tombstones: make(map[key]*entry), changeLog: list.New(),
	}
}

// Set says how an instance is now; nil says that it is gone, which is news of one that was never there too: others may know it.
// What says nothing new changes nothing. The instance is the catalogue's from then on.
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

// IsDeleted reports whether the last that was said of an instance is that it is gone.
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

// pruneTombstones drops the oldest goodbyes beyond what is kept.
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

// Changes are what has changed beyond a number, the latest last.
type Changes struct {
	// Seq is the number up to which this tells.
	Seq  uint64
	List []registry.Change
	// Snapshot says that this is from the beginning: what is not told is not there.
	Snapshot bool
	// More says that there are more, beyond Seq.
	More bool
}

// Seq is the number of the last change.
func (c *Catalog) Seq() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.seq
}

// Since returns limit changes beyond a number at most. Beyond 0, and beyond a number before the oldest goodbye, these are all
// instances that there are, and the goodbyes that are remembered. Turned is closed when there is something new.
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
