package cluster

import (
	"fmt"
	"slices"
	"time"
)

// maxBroadcastSize is the size of the largest message that certainly fits into an encrypted gossip packet. A Home record is larger if
// it is signed with an RSA key or has a long certificate chain.
const maxBroadcastSize = 1300

// homeGossip spreads the records of which node has each module's data. It signs and broadcasts this node's records, and verifies and
// forwards the records of peers.
type homeGossip struct {
	*nodeEnv
	gossip *gossip
	homes  *homeTable
}

// signAndBroadcast stores and broadcasts that this node serves or requests a module. It adds a signature which proves that the node
// may run the module. With a cluster secret it adds none, because no peer would verify it.
func (g *homeGossip) signAndBroadcast(h homeUpdate) {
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

// mergeAndForward applies updates to the homeTable, and broadcasts the updates that were new. Gossip spreads because every node
// forwards new information.
func (g *homeGossip) mergeAndForward(homes ...homeUpdate) {
	for _, h := range g.merge(homes...) {
		g.broadcast(h)
	}
}

// merge applies updates to the homeTable, and returns the updates that changed it. After a change it schedules a new View.
func (g *homeGossip) merge(homes ...homeUpdate) []homeUpdate {
	changed := g.homes.merge(time.Now(), homes...)
	if len(changed) > 0 {
		g.viewOutdated.Send()
	}
	if slices.ContainsFunc(changed, func(h homeUpdate) bool { return !h.isClaim && !h.isStoreClosed() }) {
		g.homeMoved.Send()
	}
	return changed
}

// broadcast gossips that a node serves or requests a module. If the message is too large for a packet, the node that it names sends it
// to each member directly.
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

// dropUnverified removes the updates that lack a valid signature from a node that may run the module. Updates that are already in the
// table pass unchecked.
//
// A node with a loopback address verifies nothing: all its peers are on the same machine, and earlier releases cannot sign. A node
// with a cluster secret verifies nothing either. Every member could sign for any node, and a record outlives the secret under which it
// was signed.
func (g *homeGossip) dropUnverified(homes []homeUpdate, from string) []homeUpdate {
	if g.params.Trust == nil || g.params.Trust.HasSecret() || g.params.Trust.AllowsPlaintext(g.roster.copySelf().addr) {
		return homes
	}
	return slices.DeleteFunc(homes, func(h homeUpdate) bool {
		if g.homes.contains(h) {
			return false
		}
		if h.Proof == "" {
			// Peers may remember an unsigned record from before the cluster had certificates. Accept it only if there is no other
			// record for the module. It then overrides nothing, but keeps an empty store from replacing the module's data.
			_, has, _, _ := g.homes.lookup(h.Module)
			return h.isClaim || has
		}
		signer, err := g.params.Trust.VerifyStatementWithChain(h.signedBytes(), h.Proof, h.Chain)
		if err == nil && (!signer.Covers(h.Node) || !slices.Contains(signer.Modules, h.Module)) {
			err = fmt.Errorf("it is signed by node %s, whose certificate is for %v", signer.Node, signer.Modules)
		}
		if err != nil {
			g.reportRefusal(refusalError{reasonUnproved, fmt.Sprintf("cannot verify that node %s is the home of module %s: %v", h.Node, h.Module, err)}, from)
		}
		return err != nil
	})
}
