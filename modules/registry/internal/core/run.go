package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry"
	"holon/transport/wake"
)

const (
	// patience is how long a start may take in which others are looked for and asked for all they know.
	patience = 2 * time.Second
	// learnAgain is the time between two attempts at that.
	learnAgain = 20 * time.Millisecond
	// sweepEvery is the time between two looks for leases whose time is over.
	sweepEvery = time.Second
)

// Start learns what the others know, as far as there are any, and begins to follow gossip, to check and to tell.
func (c *Core) Start(ctx context.Context) error {
	c.hearFor(0)
	c.learn(ctx)
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.checker.Start(ctx)
	c.spreader.Start(ctx)
	c.group.Go(func() { c.follow(ctx) })
	c.group.Go(func() { wake.Every(ctx, sweepEvery, func(context.Context) { c.table.Sweep() }) })
	if c.params.Gone != nil {
		c.group.Go(func() { wake.Every(ctx, askEvery, c.dismissGone) })
	}
	return nil
}

// Stop tells the others what they do not know yet, and ends.
func (c *Core) Stop() {
	close(c.stopping)
	c.cancel()
	c.group.Wait()
	c.checker.Stop()
	c.spreader.Stop()
}

// learn asks the others for all they know. A node that is alone, or meets nobody in time, knows nothing but what it is told
// from then on, and says so (see isLearning).
func (c *Core) learn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil && (c.params.View.Seeking() || len(c.params.View.Peers()) > 0) {
		hears, learnt, again := c.spreader.Learn(ctx)
		if learnt && hears == 0 {
			c.hearing.Store(0)
		} else if learnt {
			c.hearFor(hears)
		}
		if !again {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(learnAgain):
		}
	}
}

// hearFor notes that this node knows the leases that were renewed within so many seconds.
func (c *Core) hearFor(seconds int) {
	c.hearing.Store(time.Now().Add(-time.Duration(seconds) * time.Second).UnixNano())
}

// hears is for how many seconds this node has been told of leases, 0 where it knows all: no lease is longer than MaxTTL.
func (c *Core) hears() int {
	since := c.hearing.Load()
	if since == 0 {
		return 0
	}
	seconds := int(time.Since(time.Unix(0, since)) / time.Second)
	if seconds >= registry.MaxTTL {
		c.hearing.CompareAndSwap(since, 0)
		return 0
	}
	return max(seconds, 1)
}

// isLearning reports whether there may be leases of the usual length that this node has not heard of.
func (c *Core) isLearning() bool {
	seconds := c.hears()
	return 0 < seconds && seconds < registry.DefaultTTL
}

// follow keeps the catalogue as gossip has the modules.
func (c *Core) follow(ctx context.Context) {
	turned, stop := c.params.View.Watch()
	defer stop()
	for {
		c.refresh() // the first time for what turned before anybody watched
		select {
		case <-ctx.Done():
			return
		case <-turned:
		}
	}
}

// refresh takes over what the view says of modules, and who the registry nodes are. Whoever reads has it done before: what this
// node knows of itself should not be old.
func (c *Core) refresh() {
	c.refreshing.Lock()
	defer c.refreshing.Unlock()
	now := c.params.View.Services()
	for name, instances := range c.modules {
		for _, i := range instances {
			if !slices.ContainsFunc(now[name], func(n registry.Instance) bool { return n.ID == i.ID }) {
				c.catalog.Set(name, i.ID, nil)
			}
		}
	}
	for name, instances := range now {
		for _, i := range instances {
			c.catalog.Set(name, i.ID, &i)
		}
	}
	c.modules = now
	registries := []string{c.params.Node}
	for _, p := range c.params.View.Peers() {
		registries = append(registries, p.Node)
	}
	c.registries.Store(&registries)
}

// Release ends the leases that the guards keep, on all registry nodes.
func (c *Core) Release(ctx context.Context) registry.Released {
	out := registry.Released{Ended: map[string]int{c.params.Node: c.table.Release()}, Unasked: make(map[string]string)}
	for _, a := range c.spreader.Ask(ctx, registry.SyncRequest{Release: true}) {
		if a.Err != nil {
			out.Unasked[a.Node] = a.Err.Error()
			continue
		}
		out.Ended[a.Node] = a.Reply.Released
	}
	return out
}

// State looks at how it is.
func (c *Core) State() registry.State {
	g := c.table.Guard()
	s := registry.State{
		Leases: g.Total, Overdue: g.Overdue, Guard: g.Holding, Seq: c.catalog.Seq(), Learning: c.isLearning(), Peers: c.spreader.States(),
	}
	if g.Holding {
		s.Since = g.Since.Format(time.RFC3339)
	}
	return s
}
