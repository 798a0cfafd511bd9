package cluster

import (
	"fmt"
	"slices"
	"time"
)

// maxBroadcast is what surely fits into a sealed packet. A home that is signed with an RSA key, or has a long chain, does not.
const maxBroadcast = 1300

// homeGossip connects the table of homes to gossip. It signs and broadcasts this node's homes, and verifies and forwards those of peers.
type homeGossip struct {
	*nodeEnv
	gossip *gossip
	homes  *homes
}

// declare tells what this node decides on a home of its own, with a proof that it may have the module. Under a cluster secret nobody
// checks one.
func (c *homeGossip) declare(h claimed) {
	h.Proof, h.Chain = "", ""
	if c.p.Trust != nil && !c.p.Trust.HasSecret() && !c.homes.knows(h) {
		proof, err := c.p.Trust.Sign(h.statement())
		if err != nil {
			c.lines.Warn("sign home", "could not sign a home: nodes on other machines will ignore it", "module", h.Module, "err", err.Error())
		}
		h.Proof, h.Chain = proof, c.p.Trust.Chain()
	}
	c.tell(h)
}

// tell learns homes and passes on what was news: to gossip everybody hands on what he did not know.
func (c *homeGossip) tell(homes ...claimed) {
	for _, h := range c.learn(homes...) {
		c.spread(h)
	}
}

// learn adds to what is known of homes, and to the view.
func (c *homeGossip) learn(homes ...claimed) []claimed {
	news := c.homes.learn(time.Now(), homes...)
	if len(news) > 0 {
		c.news.Send()
	}
	if slices.ContainsFunc(news, func(h claimed) bool { return !h.pending && !h.isClosed() }) {
		c.newHome.Send()
	}
	return news
}

func (c *homeGossip) spread(h claimed) {
	kind := "home "
	if h.pending {
		kind = "claim "
	}
	own := c.roster.own()
	m := homeMessage{cluster: own.cluster, from: c.name, homes: []claimed{h}}
	switch msg := m.encode(); {
	case len(msg) <= maxBroadcast:
		c.gossip.queue.QueueBroadcast(&broadcast{name: kind + h.Module, msg: msg})
	case h.Boot == own.boot: // its own node tells all, so nobody passes it on
		c.gossip.sendToAll(msg)
	}
}

// believe returns the homes that the nodes which have them may have. Those that are known already are among them. On loopback there is
// nobody who needs to prove anything, and nodes of earlier releases cannot. With a cluster secret every member could sign for any node,
// and a home outlasts the secret under which it was signed.
func (c *homeGossip) believe(homes []claimed, from string) []claimed {
	if c.p.Trust == nil || c.p.Trust.HasSecret() || c.p.Trust.Plain(c.roster.own().addr) {
		return homes
	}
	return slices.DeleteFunc(homes, func(h claimed) bool {
		if c.homes.knows(h) {
			return false
		}
		if h.Proof == "" {
			// Others may remember it from before there were certificates. It keeps an empty store from taking the place of the module's
			// data, and changes nothing that is known.
			_, has, _, _ := c.homes.look(h.Module)
			return h.pending || has
		}
		who, err := c.p.Trust.SaidUnder(h.statement(), h.Proof, h.Chain)
		if err == nil && (!who.Covers(h.Node) || !slices.Contains(who.Modules, h.Module)) {
			err = fmt.Errorf("it is signed by node %s, whose certificate is for %v", who.Node, who.Modules)
		}
		if err != nil {
			c.refuse(refusal{reasonUnproved, fmt.Sprintf("word that node %s has the data of %s: %v", h.Node, h.Module, err)}, from)
		}
		return err != nil
	})
}
