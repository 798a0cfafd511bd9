package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync"
)

// marks makes the marks of this run. The first tenure of a run is marked with its boot. Once a home was given away, a store may come back
// in the same run, so each further mark has a number of its own.
type marks struct {
	mu   sync.Mutex
	made int
	// given are the marks that MarkGiven has written, by module.
	given map[string]string
}

// tenure returns the mark for a new claim. That may bring another store, which lacks the mark of an earlier attempt to give the module away.
func (m *marks) tenure(module, boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.given, module)
	if m.made == 0 {
		return boot
	}
	return m.next(boot)
}

// giving returns the mark for one attempt to give a store away.
func (m *marks) giving(boot string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next(boot) + given
}

func (m *marks) next(boot string) string {
	m.made++
	return boot + "." + strconv.Itoa(m.made)
}

// written notes the mark that the store of a module has kept last.
func (m *marks) written(module, mark string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.given == nil {
		m.given = make(map[string]string)
	}
	m.given[module] = mark
}

// release returns the mark with which a home ends.
func (m *marks) release(h Home) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.made++
	mark, ok := m.given[h.Module]
	if delete(m.given, h.Module); !ok {
		return h.Mark + given
	}
	return mark
}

// MarkGiven has the store of a module keep the mark with which Release will end this node's tenure, so that no earlier copy passes for
// the one that is handed over. It tells nobody, and does no harm if the module stays. Each call makes a new mark. It does nothing where
// this node is not the module's home.
func (c *Cluster) MarkGiven(ctx context.Context, module string, keep func(context.Context, Home) error) error {
	h, held := c.held(module)
	if !held {
		return nil
	}
	h.Mark = c.marks.giving(h.Boot)
	if err := keep(ctx, h); err != nil {
		return fmt.Errorf("mark the store of %s as given: %w", module, err)
	}
	c.marks.written(module, h.Mark)
	return nil
}

// Release ends this node's tenure as the home of a module whose store is closed, while the node goes on. It tells the node named to
// directly, and waits 100 ms at most for that. Whoever brings the store with the mark of MarkGiven then becomes the home at once. Without
// MarkGiven, as for a store that could not be opened, any copy from this tenure will do. Release does nothing where this node is not the
// module's home.
func (c *Cluster) Release(ctx context.Context, module, to string) {
	if !c.release(module) {
		return
	}
	var addrs []string
	for _, e := range c.roster.all() {
		if e.node == to {
			addrs = append(addrs, e.gossip)
		}
	}
	c.push(ctx, addrs)
}

func (c *Cluster) release(module string) bool {
	c.declaring.Lock()
	defer c.declaring.Unlock()
	c.mu.Lock()
	h, held := c.settled[module]
	delete(c.settled, module)
	c.mu.Unlock()
	if !held {
		return false
	}
	mark := c.marks.release(h)
	known, has, _, _ := c.homes.look(module)
	if !has || !known.sameRun(h) {
		return false // another has taken its place
	}
	known.Turn, known.Mark = known.Turn+1, mark
	c.declare(claimed{Home: known})
	return true
}

// held returns the home of a module, if this node is that.
func (c *Cluster) held(module string) (Home, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok := c.settled[module]
	return h, ok
}
