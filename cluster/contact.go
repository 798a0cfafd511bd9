package cluster

import (
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

// peerContact records whether any peer has responded since this node started. Until then it also holds the last join error.
type peerContact struct {
	stateChanged *wake.Signal

	mu       sync.Mutex
	joinedAt time.Time // when the first peer responded
	hasHomes bool      // a peer with this cluster's id has sent the homes that it remembers
	joinErr  error
}

// recordResponse records that a peer has responded. hasModuleLocations is true if the response says which nodes have the modules' data. Only a
// peer with a cluster id can report that.
func (p *peerContact) recordResponse(hasModuleLocations bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.joinedAt.IsZero() {
		p.joinedAt = time.Now()
		p.stateChanged.Send()
	}
	if hasModuleLocations && !p.hasHomes {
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

// hasReceivedModuleLocations reports whether this node has learned from a peer of its cluster on which nodes the modules' databases are.
func (p *peerContact) hasReceivedModuleLocations() bool {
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
