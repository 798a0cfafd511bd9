package core

import (
	"sync/atomic"
	"time"

	"holon/modules/registry"
)

// leaseCoverage tracks for how long this node has been receiving leases. Every live lease is renewed within its TTL, so the node has
// all leases whose TTL is shorter than that time. It is safe for concurrent use.
type leaseCoverage struct {
	// since is when the node began to receive leases, in Unix nanoseconds. It is 0 once the node has all leases.
	since atomic.Int64
}

// adoptFromPeer is called after this node has loaded the leases of another node. seconds is for how long that node had been receiving
// leases, or 0 if it had all of them.
func (c *leaseCoverage) adoptFromPeer(seconds int) {
	if seconds == 0 {
		c.since.Store(0)
		return
	}
	c.set(seconds)
}

// set records that this node has all leases that were renewed within the given number of seconds.
func (c *leaseCoverage) set(seconds int) {
	c.since.Store(time.Now().Add(-time.Duration(seconds) * time.Second).UnixNano())
}

// seconds returns for how many seconds this node has been receiving leases, or 0 if it has all of them. That is the case after
// registry.MaxTTL at the latest.
func (c *leaseCoverage) seconds() int {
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

// mayLackLeases reports whether this node may still lack leases that have the default TTL.
func (c *leaseCoverage) mayLackLeases() bool {
	seconds := c.seconds()
	return 0 < seconds && seconds < registry.DefaultTTL
}
