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

// maxLoopback bounds the peers on loopback that are remembered, and those that wait to be called.
const maxLoopback = 256

// loopbackPeers are nodes that announce a loopback address for calls, as a node that other machines reach knows them. Gossip does not say
// which machine they are on. So each becomes a member only when it has answered at that address.
type loopbackPeers struct {
	*nodeEnv
	gossip *gossip
	wake   wake.Signal

	mu sync.Mutex
	// here have answered, waiting are to be called. Both are by gossip name.
	here    map[string]bool
	waiting map[string]entry
}

var errUnconfirmed = errors.New("it announces loopback, and has not answered there")

// mustConfirm reports whether an address of a peer may be the loopback of another machine.
func (c *loopbackPeers) mustConfirm(addr string) bool {
	return c.p.Probe != nil && onLoopback(addr) && !onLoopback(c.p.Addr)
}

// mayReach reports whether a node can be called at the address that it announces. Where that is not known yet, it has it found out in the
// background: it runs under memberlist's lock.
func (c *loopbackPeers) mayReach(e entry) bool {
	if !c.mustConfirm(e.addr) {
		return true
	}
	name := gossipName(e.node, e.boot)
	if c.roster.has(e.node, e.boot) {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.here[name] {
		return true
	}
	if len(c.waiting) < maxLoopback {
		c.waiting[name] = e
		c.wake.Send()
	}
	return false
}

// confirm calls those of the nodes that announce loopback and are not members. It returns the gossip addresses of those that have answered.
func (c *loopbackPeers) confirm(ctx context.Context, nodes []entry) (answered []string) {
	var group sync.WaitGroup
	for _, e := range nodes {
		if !c.mustConfirm(e.addr) || c.roster.has(e.node, e.boot) {
			continue
		}
		group.Go(func() {
			if c.probe(ctx, e) != alive {
				c.refuse(refusal{reasonLoopback, fmt.Sprintf("it announces %s and does not answer there; if it is on another machine, start it with --listen auto",
					e.addr)}, e.node)
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.here) >= maxLoopback {
				clear(c.here)
			}
			c.here[gossipName(e.node, e.boot)] = true
			answered = append(answered, e.gossip)
		})
	}
	group.Wait()
	return answered
}

// confirmLater calls the nodes that gossip has told of, and joins those that answer.
func (c *loopbackPeers) confirmLater(ctx context.Context) {
	for {
		more := c.wake.Next()
		c.mu.Lock()
		nodes := slices.Collect(maps.Values(c.waiting))
		clear(c.waiting)
		c.mu.Unlock()
		c.gossip.exchange(c.confirm(ctx, nodes))
		if c.life.pause(ctx, more, never) != nil || c.life.pause(ctx, nil, coalesce) != nil {
			return
		}
	}
}

// reachable leaves out the homes that the sender claims for itself on a loopback address where it has not answered.
func (c *loopbackPeers) reachable(homes []claimed, from string) []claimed {
	return slices.DeleteFunc(homes, func(h claimed) bool {
		return from == gossipName(h.Node, h.Boot) && c.mustConfirm(h.Addr) && !c.roster.has(h.Node, h.Boot)
	})
}

func onLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // what is not an address is not loopback
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// onThisMachine reports whether ip:port leads to this machine, and true where the system does not say.
func onThisMachine(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), at.Addr().String()+"/") })
}
