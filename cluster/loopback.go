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

	"holon/transport/wake"
)

// maxLoopbackPeers bounds the peers on loopback that are remembered, and those that wait to be called.
const maxLoopbackPeers = 256

// loopbackPeers are nodes that announce a loopback address for calls, as a node that other machines reach knows them. Gossip does not say
// which machine they are on. So each becomes a member only when it has answered at that address.
type loopbackPeers struct {
	*nodeEnv
	gossip *gossip
	wake   wake.Signal

	mu sync.Mutex
	// confirmed have answered, waiting are to be called. Both are by gossip name.
	confirmed   map[string]bool
	unconfirmed map[string]member
}

var errUnconfirmed = errors.New("the node announces a loopback address and has not responded there yet")

// needsConfirmation reports whether an address of a peer may be the loopback of another machine.
func (l *loopbackPeers) needsConfirmation(addr string) bool {
	return l.params.Probe != nil && isLoopback(addr) && !isLoopback(l.params.Addr)
}

// checkOrEnqueue reports whether a node can be called at the address that it announces. Where that is not known yet, it has it found out in the
// background: it runs under memberlist's lock.
func (l *loopbackPeers) checkOrEnqueue(e member) bool {
	if !l.needsConfirmation(e.addr) {
		return true
	}
	name := gossipName(e.node, e.boot)
	if l.roster.hasPeer(e.node, e.boot) {
		return true
	}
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

// confirm calls those of the nodes that announce loopback and are not members. It returns the gossip addresses of those that have answered.
func (l *loopbackPeers) confirm(ctx context.Context, nodes []member) (responded []string) {
	var group sync.WaitGroup
	for _, e := range nodes {
		if !l.needsConfirmation(e.addr) || l.roster.hasPeer(e.node, e.boot) {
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

// run calls the nodes that gossip has told of, and joins those that answer.
func (l *loopbackPeers) run(ctx context.Context) {
	for {
		more := l.wake.Next()
		l.mu.Lock()
		nodes := slices.Collect(maps.Values(l.unconfirmed))
		clear(l.unconfirmed)
		l.mu.Unlock()
		l.gossip.exchange(l.confirm(ctx, nodes))
		if l.life.wait(ctx, more, noTimeout) != nil || l.life.wait(ctx, nil, coalesceDelay) != nil {
			return
		}
	}
}

// dropUnreachable leaves out the homes that the sender claims for itself on a loopback address where it has not answered.
func (l *loopbackPeers) dropUnreachable(homes []homeUpdate, from string) []homeUpdate {
	return slices.DeleteFunc(homes, func(h homeUpdate) bool {
		return from == gossipName(h.Node, h.Boot) && l.needsConfirmation(h.Addr) && !l.roster.hasPeer(h.Node, h.Boot)
	})
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // what is not an address is not loopback
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// isOnThisMachine reports whether ip:port leads to this machine, and true where the system does not say.
func isOnThisMachine(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), at.Addr().String()+"/") })
}
