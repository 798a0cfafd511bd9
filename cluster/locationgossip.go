package cluster

import (
	"fmt"
	"slices"
	"time"
)

// maxBroadcastSize is the size of the largest message that certainly fits into an encrypted gossip packet. A message can be larger if
// it has an RSA signature or a long certificate chain.
const maxBroadcastSize = 1300

// moduleLocationGossip spreads the records of which node has each module's data. It signs and broadcasts this node's records, and verifies and
// forwards the records of peers.
type moduleLocationGossip struct {
	*nodeEnv
	gossip *gossip
	homes  *moduleLocationTable
}

// signAndBroadcast announces that this node serves a module or wants to, and records that locally. It adds a signature which proves
// that the node may run the module. In a cluster that authenticates with a shared secret it adds no signature, because no peer would
// verify it.
func (g *moduleLocationGossip) signAndBroadcast(h moduleLocationUpdate) {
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

// mergeAndForward records updates about which node serves a module, and forwards the new updates to the peers. Gossip spreads because
// every node forwards new information.
func (g *moduleLocationGossip) mergeAndForward(homes ...moduleLocationUpdate) {
	for _, h := range g.merge(homes...) {
		g.broadcast(h)
	}
}

// merge records updates about which node serves a module, and returns the updates that were new. After a change it schedules a new
// View.
func (g *moduleLocationGossip) merge(homes ...moduleLocationUpdate) []moduleLocationUpdate {
	changed := g.homes.merge(time.Now(), homes...)
	if len(changed) > 0 {
		g.viewOutdated.Send()
	}
	if slices.ContainsFunc(changed, func(h moduleLocationUpdate) bool { return !h.isClaim && !h.isDatabaseClosed() }) {
		g.homeMoved.Send()
	}
	return changed
}

// broadcast gossips that a node serves a module or wants to. A message that is too large for a packet is not gossiped. Instead, the
// node that it describes sends it directly to each member.
func (g *moduleLocationGossip) broadcast(h moduleLocationUpdate) {
	kind := "home "
	if h.isClaim {
		kind = "claim "
	}
	own := g.roster.ownMember()
	m := moduleLocationMessage{clusterID: own.clusterID, from: g.gossipName, homes: []moduleLocationUpdate{h}}
	switch msg := m.encode(); {
	case len(msg) <= maxBroadcastSize:
		g.gossip.broadcasts.QueueBroadcast(&broadcast{name: kind + h.Module, msg: msg})
	case h.Boot == own.boot: // only the home's own node sends a large message; peers do not forward it
		g.gossip.sendToAll(msg)
	}
}

// dropUnverified filters received updates about which node serves a module. An update needs a valid signature from a node that may run
// the module. Updates that are already known pass unchecked.
//
// A node with a loopback address verifies nothing: all its peers are on the same machine. A node that authenticates with a shared
// cluster secret verifies nothing either. Every member could sign for any node, and a record outlives the secret under which it was signed.
func (g *moduleLocationGossip) dropUnverified(homes []moduleLocationUpdate, from string) []moduleLocationUpdate {
	if g.params.Trust == nil || g.params.Trust.HasSecret() || g.params.Trust.AllowsPlaintext(g.roster.ownMember().addr) {
		return homes
	}
	return slices.DeleteFunc(homes, func(h moduleLocationUpdate) bool {
		if g.homes.contains(h) {
			return false
		}
		if h.Proof == "" {
			// An unsigned record of a module's location may date from before the cluster had certificates. Accept it only if the
			// module has no other record. It then overrides nothing, but keeps an empty database from replacing the module's data.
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
