package core

import (
	"sync/atomic"
	"time"

	"holon/modules/registry"
)

// leaseSyncProgress tracks how complete this node's list of leases is after a start. Every live lease is renewed within its TTL. After 30
// s of receiving renewals, for example, the node has all leases with a TTL below 30 s. It is safe for concurrent use.
type leaseSyncProgress struct {
	// since is when the node began to receive leases, in Unix nanoseconds. It is 0 once the node has all leases.
	since atomic.Int64
}

// copyFromPeer records that this node's leases are as complete as those of the node from which it has loaded them. That node had all
// leases renewed in the given number of seconds. 0 means that it had all leases.
func (c *leaseSyncProgress) copyFromPeer(seconds int) {
	if seconds == 0 {
		c.since.Store(0)
		return
	}
	c.setCoveredSeconds(seconds)
}

// setCoveredSeconds records that this node has all leases that were renewed within the given number of seconds.
func (c *leaseSyncProgress) setCoveredSeconds(seconds int) {
	c.since.Store(time.Now().Add(-time.Duration(seconds) * time.Second).UnixNano())
}

// coveredSeconds returns for how many seconds this node has been receiving lease renewals. It returns 0 once the node is known to have all
// leases, which is after registry.MaxTTL at the latest.
func (c *leaseSyncProgress) coveredSeconds() int {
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
func (c *leaseSyncProgress) mayLackLeases() bool {
	seconds := c.coveredSeconds()
	return 0 < seconds && seconds < registry.DefaultTTL
}
