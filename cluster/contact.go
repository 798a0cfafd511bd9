package cluster

import (
	"sync"
	"time"

	"holon/transport/wake"
)

// peerContact records whether a peer has responded since the start, and until then why joining fails.
type peerContact struct {
	stateChanged *wake.Signal

	mu       sync.Mutex
	joinedAt time.Time // first answer of a peer
	hasHomes bool      // a peer of this cluster has told what it remembers
	joinErr  error
}

// recordResponse notes that a peer has answered, and whether it is one that could remember something.
func (p *peerContact) recordResponse(withHomes bool) {
	p.mu.Lock()
	changed := p.joinedAt.IsZero() || withHomes && !p.hasHomes
	if p.joinedAt.IsZero() {
		p.joinedAt = time.Now()
	}
	p.hasHomes = p.hasHomes || withHomes
	p.mu.Unlock()
	if changed {
		p.stateChanged.Send()
	}
}

func (p *peerContact) joined() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.joinedAt.IsZero()
}

// joinedFor reports whether the first response of a peer came at least d ago.
func (p *peerContact) joinedFor(d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.joinedAt.IsZero() && time.Since(p.joinedAt) >= d
}

// receivedHomes reports whether a peer of this cluster has told what it remembers.
func (p *peerContact) receivedHomes() bool {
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
