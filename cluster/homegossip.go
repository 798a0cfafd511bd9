package cluster

import (
	"fmt"
	"slices"
	"time"
)

// maxBroadcastSize is what surely fits into a sealed packet. A home that is signed with an RSA key, or has a long chain, does not.
const maxBroadcastSize = 1300

// homeGossip connects the table of homes to gossip. It signs and broadcasts this node's homes, and verifies and forwards those of peers.
type homeGossip struct {
	*nodeEnv
	gossip *gossip
	homes  *homeTable
}

// declare tells what this node decides on a home of its own, with a proof that it may have the module. Under a cluster secret nobody
// checks one.
func (g *homeGossip) declare(h homeUpdate) {
	h.Proof, h.Chain = "", ""
	if g.params.Trust != nil && !g.params.Trust.HasSecret() && !g.homes.contains(h) {
		proof, err := g.params.Trust.Sign(h.signedBytes())
		if err != nil {
			g.log.Warn("sign home", "could not sign a home: nodes on other machines will ignore it", "module", h.Module, "err", err.Error())
		}
		h.Proof, h.Chain = proof, g.params.Trust.Chain()
	}
	g.mergeAndForward(h)
}

// mergeAndForward learns homes and passes on what was news: to gossip everybody hands on what he did not know.
func (g *homeGossip) mergeAndForward(homes ...homeUpdate) {
	for _, h := range g.merge(homes...) {
		g.broadcast(h)
	}
}

// merge adds to what is known of homes, and to the view.
func (g *homeGossip) merge(homes ...homeUpdate) []homeUpdate {
	changed := g.homes.merge(time.Now(), homes...)
	if len(changed) > 0 {
		g.viewOutdated.Send()
	}
	if slices.ContainsFunc(changed, func(h homeUpdate) bool { return !h.isClaim && !h.isClosed() }) {
		g.homeMoved.Send()
	}
	return changed
}

func (g *homeGossip) broadcast(h homeUpdate) {
	kind := "home "
	if h.isClaim {
		kind = "claim "
	}
	own := g.roster.copySelf()
	m := homeMessage{clusterID: own.clusterID, from: g.gossipName, homes: []homeUpdate{h}}
	switch msg := m.encode(); {
	case len(msg) <= maxBroadcastSize:
		g.gossip.broadcasts.QueueBroadcast(&broadcast{name: kind + h.Module, msg: msg})
	case h.Boot == own.boot: // its own node tells all, so nobody passes it on
		g.gossip.sendToAll(msg)
	}
}

// dropUnverified returns the homes that the nodes which have them may have. Those that are known already are among them. On loopback there is
// nobody who needs to prove anything, and nodes of earlier releases cannot. With a cluster secret every member could sign for any node,
// and a home outlasts the secret under which it was signed.
func (g *homeGossip) dropUnverified(homes []homeUpdate, from string) []homeUpdate {
	if g.params.Trust == nil || g.params.Trust.HasSecret() || g.params.Trust.Plain(g.roster.copySelf().addr) {
		return homes
	}
	return slices.DeleteFunc(homes, func(h homeUpdate) bool {
		if g.homes.contains(h) {
			return false
		}
		if h.Proof == "" {
			// Others may remember it from before there were certificates. It keeps an empty store from taking the place of the module's
			// data, and changes nothing that is known.
			_, has, _, _ := g.homes.lookup(h.Module)
			return h.isClaim || has
		}
		signer, err := g.params.Trust.SaidUnder(h.signedBytes(), h.Proof, h.Chain)
		if err == nil && (!signer.Covers(h.Node) || !slices.Contains(signer.Modules, h.Module)) {
			err = fmt.Errorf("it is signed by node %s, whose certificate is for %v", signer.Node, signer.Modules)
		}
		if err != nil {
			g.reportRefusal(refusalError{reasonUnproved, fmt.Sprintf("cannot verify that node %s is the home of module %s: %v", h.Node, h.Module, err)}, from)
		}
		return err != nil
	})
}
