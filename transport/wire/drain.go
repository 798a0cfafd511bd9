package wire

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
)

// Drain ends all connections without losing a call: it takes no new ones, tells every peer to go elsewhere, answers
// what was accepted and closes each connection when its peer knows. It returns when the last is closed, or with an
// error when ctx ends first. Close comes after it in any case.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.draining = true
	s.closeListener()
	peers := slices.Collect(maps.Keys(s.peers))
	s.settle()
	s.mu.Unlock()
	for _, p := range peers {
		p.goAway()
	}
	select {
	case <-s.empty:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d calls from %d nodes are left: %w", s.InFlight(), len(s.Connections()), ctx.Err())
	}
}

// Review sends peers elsewhere that fine does not take any more, as Drain does with all, and ends the connections of those that are still
// there at the next review.
func (s *Server) Review(fine func(net.Conn) bool) {
	s.mu.Lock()
	peers := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	for _, p := range peers {
		if fine(p.nc) {
			continue
		}
		p.mu.Lock()
		told := p.going
		p.mu.Unlock()
		if told {
			p.nc.Close() //nolint:errcheck // its reader sees to the rest
		}
		p.goAway()
	}
}

// Renew asks the peers to connect anew, so that they read this node's Hello again. All calls that they have sent on the old connections
// are answered there.
func (s *Server) Renew() {
	s.mu.Lock()
	s.renewals++
	peers := slices.Collect(maps.Keys(s.peers))
	s.mu.Unlock()
	for _, p := range peers {
		p.leaveAfter(math.MaxUint64)
	}
}

// settle wakes Drain when nobody is left. The caller holds mu.
func (s *Server) settle() {
	if !s.draining || len(s.peers) > 0 {
		return
	}
	select {
	case <-s.empty:
	default:
		close(s.empty)
	}
}

// goAway asks the peer to send no more calls and names the last that is taken.
func (p *peer) goAway() { p.leaveAfter(0) }

// leaveAfter is goAway that takes the calls up to an id too, as far as they come before the acknowledgement.
func (p *peer) leaveAfter(id uint64) {
	p.mu.Lock()
	if p.going {
		p.mu.Unlock()
		return
	}
	p.going, p.last = true, max(p.highest, id)
	last := p.last
	p.mu.Unlock()
	p.out.post(kindGoAway, last, nil)
}

// acknowledged notes that the peer begins no more calls.
func (p *peer) acknowledged(id uint64) error {
	p.mu.Lock()
	if !p.going || id != p.last {
		p.mu.Unlock()
		return malformed("an acknowledgement of what was not said")
	}
	p.acked = true
	p.unlockAndCloseIfDrained()
	return nil
}

// unlockAndCloseIfDrained unlocks mu. If the peer has acknowledged the go-away and no call is left, it also closes the connection
// for writing, after the last response.
func (p *peer) unlockAndCloseIfDrained() {
	drained := p.going && p.acked && len(p.calls) == 0 && p.arriving == 0
	p.mu.Unlock()
	if drained {
		p.closing.Store(true)
		p.out.end()
	}
}
