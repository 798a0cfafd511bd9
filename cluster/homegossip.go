package cluster

import (
	"fmt"
	"slices"
	"time"
)

// maxBroadcastSize is the size of the largest message that certainly fits into a sealed packet. A home that is signed with an RSA key,
// or that has a long certificate chain, is larger.
const maxBroadcastSize = 1300

// homeGossip connects the table of homes to gossip. It signs and broadcasts this node's homes, and verifies and forwards those of peers.
type homeGossip struct {
	*nodeEnv
	gossip *gossip
	homes  *homeTable
}

// declare records and broadcasts a home or claim of this node. It adds a signature which proves that the node may run the module. With
// a cluster secret it adds none, because no peer would verify it.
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

// mergeAndForward merges homes into the table, and broadcasts those that were new. Gossip spreads because every node forwards what it
// did not know before.
func (g *homeGossip) mergeAndForward(homes ...homeUpdate) {
	for _, h := range g.merge(homes...) {
		g.broadcast(h)
	}
}

// merge merges homes into the table, schedules a new view if needed, and returns the updates that changed the table.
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

// broadcast gossips one home or claim. If the message is too large for a packet, the home's node sends it to each member directly.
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
	case h.Boot == own.boot: // only the home's own node sends a large message; peers do not forward it
		g.gossip.sendToAll(msg)
	}
}

// dropUnverified removes the homes that lack a valid signature from a node that may run the module. Homes that are already in the
// table pass unchecked.
//
// A node that announces loopback verifies nothing: all its peers are on the same machine, and earlier releases cannot sign. Nor does a
// node with a cluster secret, because every member could sign for any node, and a home outlives the secret under which it was signed.
func (g *homeGossip) dropUnverified(homes []homeUpdate, from string) []homeUpdate {
	if g.params.Trust == nil || g.params.Trust.HasSecret() || g.params.Trust.Plain(g.roster.copySelf().addr) {
		return homes
	}
	return slices.DeleteFunc(homes, func(h homeUpdate) bool {
		if g.homes.contains(h) {
			return false
		}
		if h.Proof == "" {
			// Peers may remember an unsigned home from before the cluster had certificates. Accept it only if the module has no known
			// home. It then overrides nothing, but keeps an empty store from replacing the module's data.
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
