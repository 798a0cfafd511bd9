package cluster

import (
	"sync"
	"time"

	"holon/transport/wake"
)

// peerContact records whether a peer has responded since the start, and until then why joining fails.
type peerContact struct {
	changed *wake.Signal

	mu      sync.Mutex
	met     time.Time // first answer of a peer
	heard   bool      // a peer of this cluster has told what it remembers
	joinErr error
}

// meet notes that a peer has answered, and whether it is one that could remember something.
func (c *peerContact) meet(remembers bool) {
	c.mu.Lock()
	news := c.met.IsZero() || remembers && !c.heard
	if c.met.IsZero() {
		c.met = time.Now()
	}
	c.heard = c.heard || remembers
	c.mu.Unlock()
	if news {
		c.changed.Send()
	}
}

func (c *peerContact) joined() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.met.IsZero()
}

// joinedFor reports whether the first response of a peer came at least d ago.
func (c *peerContact) joinedFor(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.met.IsZero() && time.Since(c.met) >= d
}

// answered reports whether a peer of this cluster has told what it remembers.
func (c *peerContact) answered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heard
}

func (c *peerContact) setJoinError(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.joinErr = err
}

func (c *peerContact) joinError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.met.IsZero() {
		return nil
	}
	return c.joinErr
}
