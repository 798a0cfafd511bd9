package cluster

import (
	"sync"
	"time"

	"holon/transport/wake"
)

// peerContact records whether a peer has responded since the start, and why joining has failed until then.
type peerContact struct {
	stateChanged *wake.Signal

	mu       sync.Mutex
	joinedAt time.Time // when the first peer responded
	hasHomes bool      // a peer with this cluster's id has sent the homes that it remembers
	joinErr  error
}

// recordResponse records that a peer has responded. withHomes is true if the peer has a cluster id, and so can report which nodes have
// the modules' data.
func (p *peerContact) recordResponse(withHomes bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.joinedAt.IsZero() {
		p.joinedAt = time.Now()
		p.stateChanged.Send()
	}
	if withHomes && !p.hasHomes {
		p.hasHomes = true
		p.stateChanged.Send()
	}
}

// joined reports whether a peer has responded.
func (p *peerContact) joined() bool { return p.hasBeenJoinedFor(0) }

// hasBeenJoinedFor reports whether the first response of a peer came at least minDuration ago.
func (p *peerContact) hasBeenJoinedFor(minDuration time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.joinedAt.IsZero() && time.Since(p.joinedAt) >= minDuration
}

// hasReceivedHomes reports whether a peer of this cluster has reported which nodes have the modules' data.
func (p *peerContact) hasReceivedHomes() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasHomes
}

func (p *peerContact) setJoinError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.joinErr = err
}

func (p *peerContact) joinError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.joinedAt.IsZero() {
		return nil
	}
	return p.joinErr
}
