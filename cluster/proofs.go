package cluster

import (
	"fmt"
	"slices"
)

// declare tells what this node decides on a home of its own, with a proof that it may have the module. Under a cluster secret nobody
// checks one.
func (c *Cluster) declare(h claimed) {
	h.Proof, h.Chain = "", ""
	if c.p.Trust != nil && !c.p.Trust.HasSecret() && !c.homes.knows(h) {
		proof, err := c.p.Trust.Sign(h.statement())
		if err != nil {
			c.lines.warn("sign home", "could not sign a home: nodes on other machines will ignore it", "module", h.Module, "err", err.Error())
		}
		h.Proof, h.Chain = proof, c.p.Trust.Chain()
	}
	c.tell(h)
}

// statement is what a node signs of a home. None of the fields can have a line break.
func (h claimed) statement() []byte {
	return fmt.Appendf(nil, "holon home 1\n%t\n%s\n%s\n%d\n%d\n%d\n%s\n%s\n%s\n%s",
		h.pending, h.Module, h.StoreID, h.Settled.UnixMicro(), h.Epoch, h.Turn, h.Node, h.Boot, h.Addr, h.Mark)
}

// believe returns the homes that the nodes which have them may have. Those that are known already are among them. On loopback there is
// nobody who needs to prove anything, and nodes of earlier releases cannot. With a cluster secret every member could sign for any node,
// and a home outlasts the secret under which it was signed.
func (c *Cluster) believe(homes []claimed, from string) []claimed {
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

// knows reports whether a home is no news.
func (t *homes) knows(h claimed) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.settled[h.Module]; ok && (s.compare(h.Home) == 0 || h.pending && s.settles(h.Home)) {
		return true
	}
	p, ok := t.pending[h.Module]
	return ok && h.pending && p.compare(h.Home) == 0
}

// Unproved returns the nodes that have no certificate of this one's cluster, by name.
func (c *Cluster) Unproved() []string {
	if c.p.Trust == nil {
		return nil
	}
	return c.roster.strangers(c.p.Trust.Has)
}

// renewKey tells the others when packets to this node are to be sealed with another key.
func (c *Cluster) renewKey() {
	if c.p.Trust == nil {
		return
	}
	keys, own := c.p.Trust.Keys(), c.roster.own()
	if slices.Equal(keys, own.keys()) {
		return
	}
	c.roster.edit(func(r *record) { r.setKeys(keys) })
	c.announce()
}
