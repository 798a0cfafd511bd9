package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// spreadWithin is how long Spread and Release wait for answers. A node that needs longer is still told, in the background.
const spreadWithin = 100 * time.Millisecond

// Place adds a module to this running node, in the state Starting. A module that is placed already keeps its state.
func (c *Cluster) Place(m Module) error {
	r, err := m.record()
	if err == nil {
		err = c.roster.place(m.Name, r)
	}
	if err != nil {
		return err
	}
	c.announce()
	c.applyRecord() // whoever hears that this node is the module's home must know that it has the module
	return nil
}

// Unplace removes a module from this running node. It does nothing for a module that is not placed.
func (c *Cluster) Unplace(name string) {
	c.roster.edit(func(r *record) {
		if m := r.module(name); m != nil {
			m.removed = true
		}
	})
	c.announce()
}

// Spread tells all nodes now what this node knows: its modules, their states and the homes. Gossip needs some tenths of a second for
// that. Spread returns when all have answered, and after 100 ms at the latest.
func (c *Cluster) Spread(ctx context.Context) { c.push(ctx, c.present()) }

// push is Spread for the nodes at some gossip addresses.
func (c *Cluster) push(ctx context.Context, addrs []string) {
	c.applyRecord()
	ctx, cancel := context.WithTimeout(ctx, spreadWithin)
	defer cancel()
	c.exchangeUntil(ctx.Done(), addrs)
}

// applyRecord gives memberlist this node's present metadata, and does not wait until that was sent.
func (c *Cluster) applyRecord() {
	started := c.roster.own().gossip != ""
	c.mu.Lock()
	if c.stage != running || !started {
		c.mu.Unlock()
		return
	}
	c.group.Add(1) // memberlist must not leave meanwhile
	c.mu.Unlock()
	defer c.group.Done()
	// An update may cross a refutation, which wins. The announcer mends what three attempts do not.
	for try := 0; try < 3 && !c.roster.applied(); try++ {
		_ = c.list.UpdateNode(time.Nanosecond) // it always times out
	}
}

// place adds a module to this node's record. A module that was there before gets its old position.
func (r *roster) place(name string, m moduleRecord) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if other, ok := r.names[m.hash]; ok && other != name {
		return fmt.Errorf("modules %q and %q have the same hash: rename one", other, name)
	}
	if r.self.module(name) != nil {
		return nil
	}
	r.names[m.hash] = name
	r.revision++
	at := slices.IndexFunc(r.self.modules, func(was moduleRecord) bool { return was.hash == m.hash && was.version == m.version })
	if at < 0 {
		r.self.modules = append(r.self.modules, m)
	} else {
		r.self.modules[at] = m
	}
	return nil
}

// module returns a module that is placed, or nil.
func (r *record) module(name string) *moduleRecord {
	hash := hashName(name)
	for i := range r.modules {
		if m := &r.modules[i]; m.hash == hash && !m.removed {
			return m
		}
	}
	return nil
}

// placed leaves out the modules that were removed.
func placed(modules []moduleRecord) []moduleRecord {
	removed := func(m moduleRecord) bool { return m.removed }
	if !slices.ContainsFunc(modules, removed) {
		return modules
	}
	return slices.DeleteFunc(slices.Clone(modules), removed)
}
