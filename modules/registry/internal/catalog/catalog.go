package catalog

import (
	"container/list"
	"reflect"
	"slices"
	"sync"

	"holon/modules/registry"
	"holon/transport/wake"
)

// maxGone is how many goodbyes are remembered. Whoever asks for changes before the oldest of them gets all there is.
const maxGone = 8192

// Catalog is safe for concurrent use.
type Catalog struct {
	mu sync.RWMutex
	// seq is the number of the last change. It begins at 1: 0 is that of somebody who knows nothing, and who would, of a
	// catalogue that is empty, otherwise be told so without end.
	seq      uint64
	services map[string]map[string]*entry
	index    index
	gone     map[key]*entry
	// latest has every entry in the order of their changes.
	latest *list.List
	// floor is the number up to which goodbyes are forgotten.
	floor uint64
	// turned tells of changes.
	turned wake.Signal
}

type key struct{ service, id string }

// entry is how an instance is, or that it is gone.
type entry struct {
	key
	instance *registry.Instance // never changed; nil when it is gone
	seq      uint64
	at       *list.Element
}

// New returns an empty catalogue.
func New() *Catalog {
	return &Catalog{
		seq: 1, services: make(map[string]map[string]*entry), index: newIndex(), gone: make(map[key]*entry), latest: list.New(),
	}
}

// Set says how an instance is now; nil says that it is gone, which is news of one that was never there too: others may know it.
// What says nothing new changes nothing. The instance is the catalogue's from then on.
func (c *Catalog) Set(service, id string, now *registry.Instance) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := key{service, id}
	e := c.services[service][id]
	switch {
	case e == nil && now == nil && c.gone[k] != nil:
		return
	case e != nil && now != nil && reflect.DeepEqual(*e.instance, *now):
		return
	case e == nil && now == nil:
		e = &entry{key: k}
		c.gone[k] = e
	case now == nil:
		c.remove(e)
	case e == nil:
		e = c.add(k)
	}
	c.index.put(service, e.instance, -1)
	c.index.put(service, now, 1)
	c.seq++
	e.instance, e.seq = now, c.seq
	if e.at != nil {
		c.latest.MoveToBack(e.at)
	} else {
		e.at = c.latest.PushBack(e)
	}
	c.forget()
	c.turned.Send()
}

// Gone reports whether the last that was said of an instance is that it is gone.
func (c *Catalog) Gone(service, id string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.gone[key{service, id}] != nil
}

func (c *Catalog) add(k key) *entry {
	e := c.gone[k]
	if e == nil {
		e = &entry{key: k}
	}
	delete(c.gone, k)
	if c.services[k.service] == nil {
		c.services[k.service] = make(map[string]*entry)
	}
	c.services[k.service][k.id] = e
	return e
}

func (c *Catalog) remove(e *entry) {
	c.gone[e.key] = e
	delete(c.services[e.service], e.id)
	if len(c.services[e.service]) == 0 {
		delete(c.services, e.service)
	}
}

// forget drops the oldest goodbyes beyond what is kept.
func (c *Catalog) forget() {
	for at := c.latest.Front(); at != nil && len(c.gone) > maxGone; {
		e, next := at.Value.(*entry), at.Next()
		if e.instance == nil {
			c.latest.Remove(at)
			delete(c.gone, e.key)
			c.floor = e.seq
		}
		at = next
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
func (c *Catalog) Since(seq uint64, limit int) (now Changes, turned <-chan struct{}) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	now = Changes{Seq: c.seq}
	if seq == 0 || seq < c.floor || seq > c.seq {
		seq, now.Snapshot = 0, true
	}
	var news []*entry
	for at := c.latest.Back(); at != nil; at = at.Prev() {
		e := at.Value.(*entry)
		if e.seq <= seq {
			break
		}
		news = append(news, e)
	}
	slices.Reverse(news)
	if len(news) > limit {
		news = news[:limit]
		now.Seq, now.More = news[limit-1].seq, true
	}
	now.List = make([]registry.Change, len(news))
	for i, e := range news {
		now.List[i] = registry.Change{Service: e.service, ID: e.id, Instance: e.instance}
	}
	return now, c.turned.Next()
}
