package core

import (
	"sync/atomic"
	"time"

	"holon/modules/registry"
)

// coverage tracks for how long this node has received leases.
type coverage struct {
	since atomic.Int64
}

// adopt takes over the coverage of another node.
func (c *coverage) adopt(seconds int) {
	if seconds == 0 {
		c.since.Store(0)
		return
	}
	c.set(seconds)
}

// set notes that this node knows the leases that were renewed within so many seconds.
func (c *coverage) set(seconds int) {
	c.since.Store(time.Now().Add(-time.Duration(seconds) * time.Second).UnixNano())
}

// seconds is for how many seconds this node has been told of leases, 0 where it knows all: no lease is longer than MaxTTL.
func (c *coverage) seconds() int {
	since := c.since.Load()
	if since == 0 {
		return 0
	}
	elapsed := int(time.Since(time.Unix(0, since)) / time.Second)
	if elapsed >= registry.MaxTTL {
		c.since.CompareAndSwap(since, 0)
		return 0
	}
	return max(elapsed, 1)
}

// isLearning reports whether there may be leases of the usual length that this node has not heard of.
func (c *coverage) isLearning() bool {
	seconds := c.seconds()
	return 0 < seconds && seconds < registry.DefaultTTL
}
