package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"holon/transport/runtime/wake"
)

// maxLoopbackPeers limits how many peers with a loopback address this node tracks. It applies separately to the peers that have
// responded to a probe, and to the peers that wait for a probe.
const maxLoopbackPeers = 256

// loopbackPeers verifies that peers which announce a loopback address are on this machine. Gossip does not reveal that, so such a peer
// becomes a member only after it has responded to a probe. The check applies only if this node is reachable from other machines.
type loopbackPeers struct {
	*nodeEnv
	gossip *gossip
	wake   wake.Signal

	mu sync.Mutex
	// confirmed holds the peers that have responded to a probe. unconfirmed holds the peers that have yet to be probed. The keys have
	// the form node~boot.
	confirmed   map[string]bool
	unconfirmed map[string]member
}

var errUnconfirmed = errors.New("the node announces a loopback address and has not responded there yet")

// needsReachabilityProbe reports whether a node must be probed before it becomes a member. That applies to a new node with a loopback
// address, which could be on another machine.
func (l *loopbackPeers) needsReachabilityProbe(e member) bool {
	return l.params.Probe != nil && isLoopback(e.addr) && !isLoopback(l.params.Addr) && !l.roster.hasPeer(e.node, e.boot)
}

// isReachableOrQueueProbe reports whether a peer is known to be reachable at the address that it announces. If not, it queues the peer
// for a probe in the background. It must not block, because it runs under memberlist's node lock.
func (l *loopbackPeers) isReachableOrQueueProbe(e member) bool {
	if !l.needsReachabilityProbe(e) {
		return true
	}
	name := gossipName(e.node, e.boot)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.confirmed[name] {
		return true
	}
	if len(l.unconfirmed) < maxLoopbackPeers {
		l.unconfirmed[name] = e
		l.wake.Send()
	}
	return false
}

// probeUnconfirmed probes those nodes that announce a loopback address and are not members yet. It returns the gossip addresses of the
// nodes that responded.
func (l *loopbackPeers) probeUnconfirmed(ctx context.Context, nodes []member) (responded []string) {
	var group sync.WaitGroup
	for _, e := range nodes {
		if !l.needsReachabilityProbe(e) {
			continue
		}
		group.Go(func() {
			if l.probe(ctx, e) != probeAlive {
				l.reportRefusal(refusalError{reasonLoopback, fmt.Sprintf("it announces %s and does not answer there; if it is on another machine, start it with --listen auto",
					e.addr)}, e.node)
				return
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			if len(l.confirmed) >= maxLoopbackPeers {
				clear(l.confirmed)
			}
			l.confirmed[gossipName(e.node, e.boot)] = true
			responded = append(responded, e.gossipAddr)
		})
	}
	group.Wait()
	return responded
}

// run probes the queued peers and joins those that respond, until ctx ends.
func (l *loopbackPeers) run(ctx context.Context) {
	for {
		more := l.wake.Next()
		l.mu.Lock()
		nodes := slices.Collect(maps.Values(l.unconfirmed))
		clear(l.unconfirmed)
		l.mu.Unlock()
		l.gossip.exchangeState(l.probeUnconfirmed(ctx, nodes))
		if l.life.wait(ctx, more, noTimeout) != nil || l.life.wait(ctx, nil, coalesceDelay) != nil {
			return
		}
	}
}

// dropUnreachable removes the updates in which a non-member says that it serves a module at a loopback address. The sender may be on
// another machine, where this node cannot call it.
func (l *loopbackPeers) dropUnreachable(homes []moduleLocationUpdate, from string) []moduleLocationUpdate {
	return slices.DeleteFunc(homes, func(h moduleLocationUpdate) bool {
		return from == gossipName(h.Node, h.Boot) && l.needsReachabilityProbe(h.asMember())
	})
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // a malformed address does not count as loopback
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// isOnThisMachine reports whether an ip:port belongs to this machine. It returns true if that cannot be determined.
func isOnThisMachine(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), at.Addr().String()+"/") })
}
