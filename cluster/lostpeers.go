package cluster

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// lostPeerRetention is how long the joiner keeps trying the address of a lost node.
	lostPeerRetention = time.Hour
	maxLostPeers      = 256
)

// lostPeers holds the gossip addresses of nodes that disappeared without leaving. The joiner dials them, because a long partition does
// not heal by itself: nodes that consider each other dead no longer gossip with each other.
type lostPeers struct {
	mu     sync.Mutex
	lostAt map[string]time.Time
}

func newLostPeers() *lostPeers { return &lostPeers{lostAt: make(map[string]time.Time)} }

// update compares two consecutive views. It records the nodes that vanished without a graceful shutdown, and forgets the nodes that
// are back.
func (l *lostPeers) update(before, v *View, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range before.Nodes {
		if n.State != Draining && n.Gossip != "" && len(l.lostAt) < maxLostPeers {
			l.lostAt[n.Gossip] = now
		}
	}
	for _, n := range v.Nodes {
		delete(l.lostAt, n.Gossip)
	}
	maps.DeleteFunc(l.lostAt, func(_ string, at time.Time) bool { return now.Sub(at) > lostPeerRetention })
}

// add records the addresses of peers to search for, such as the peers that this node knew before its restart.
func (l *lostPeers) add(now time.Time, addrs ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, addr := range addrs {
		if len(l.lostAt) < maxLostPeers {
			l.lostAt[addr] = now
		}
	}
}

// pickRandom returns up to maxCount randomly chosen addresses.
func (l *lostPeers) pickRandom(maxCount int, now time.Time) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.lostAt, func(_ string, at time.Time) bool { return now.Sub(at) > lostPeerRetention })
	addrs := slices.Collect(maps.Keys(l.lostAt))
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(maxCount, len(addrs))]
}
