package cluster

import (
	"context"
	"time"
)

// join exchanges all state with the node at an address. Only what memberlist then tells the delegate says whether that
// was a peer.
func (c *Cluster) join(addr string) error {
	err := c.mayJoin(addr)
	if err == nil {
		_, err = c.list.Join([]string{addr})
	}
	if err == nil && !c.Joined() {
		err = ErrOnlySelf
	}
	if err != nil {
		c.p.Metrics.joins.WithLabelValues("failed").Inc()
		return first(err)
	}
	c.p.Metrics.joins.WithLabelValues("ok").Inc()
	return nil
}

// exchange tells the nodes at some gossip addresses what this node knows, and learns what they know. It returns those that have answered
// within a second.
func (c *Cluster) exchange(addrs []string) (answered []string) {
	ctx, cancel := context.WithTimeout(context.Background(), askWithin)
	defer cancel()
	return c.exchangeUntil(ctx.Done(), addrs)
}

// exchangeUntil waits for the answers until enough is closed. The exchanges that have not ended by then go on.
func (c *Cluster) exchangeUntil(enough <-chan struct{}, addrs []string) (answered []string) {
	answers := make(chan string, len(addrs))
	c.mu.Lock()
	if c.stage != running { // nobody would wait for them
		c.mu.Unlock()
		return nil
	}
	for _, addr := range addrs {
		c.group.Go(func() {
			if c.join(addr) != nil { // counted there
				addr = ""
			}
			answers <- addr
		})
	}
	c.mu.Unlock()
	for range addrs {
		select {
		case addr := <-answers:
			if addr != "" {
				answered = append(answered, addr)
			}
		case <-enough:
			return answered
		}
	}
	return answered
}

// others returns the gossip addresses of all other nodes, some that were lost among them.
func (c *Cluster) others() []string {
	return append(c.lost.pick(firstLost, time.Now()), c.present()...)
}

// present returns those of the nodes that are there.
func (c *Cluster) present() (addrs []string) {
	for _, e := range c.roster.all() {
		addrs = append(addrs, e.gossip)
	}
	return addrs
}

// first takes the one error out of memberlist's list of one, which spans lines.
func first(err error) error {
	if list, ok := err.(interface{ WrappedErrors() []error }); ok {
		if errs := list.WrappedErrors(); len(errs) > 0 {
			return errs[0]
		}
	}
	return err
}
