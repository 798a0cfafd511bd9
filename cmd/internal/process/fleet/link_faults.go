package fleet

import (
	"encoding/json"
	"time"
)

// linkState is the state of the network between two nodes.
type linkState struct {
	RTT time.Duration
	Cut bool
}

// linkTable describes all links of one node. The fleet sends it as JSON to the node's standard input. Links has two entries for each
// peer with a fault: one for the peer's node address, and one for its gossip address.
type linkTable struct {
	Links map[string]linkState
	// Others is the state of the links to all other addresses, such as that of a node that is starting.
	Others linkState
}

// Delay sets the round-trip time of the connections between two nodes, until Heal. Gossip packets are not delayed.
func (f *Fleet) Delay(a, b *Node, rtt time.Duration) { f.setLink(a, b, linkState{RTT: rtt}) }

// Cut blocks all traffic between two nodes, until Heal. Neither node gets an error. Gossip packets are lost. The bytes of a connection
// arrive after Heal, as if TCP had sent them again.
func (f *Fleet) Cut(a, b *Node) { f.setLink(a, b, linkState{Cut: true}) }

// setLink sets the state of the link between two nodes, in both directions.
func (f *Fleet) setLink(a, b *Node, l linkState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linkFaults[[2]*Node{a, b}], f.linkFaults[[2]*Node{b, a}] = l, l
	f.sendLinkTables()
}

// Heal ends every Delay and Cut.
func (f *Fleet) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.linkFaults)
	f.sendLinkTables()
}

// sendLinkTables sends each node its current linkTable. The caller holds mu.
func (f *Fleet) sendLinkTables() {
	for _, n := range f.Nodes {
		if !f.options.LinkFaults || n.child == nil {
			continue
		}
		t := linkTable{Links: make(map[string]linkState), Others: linkState{RTT: f.options.RTT}}
		for pair, l := range f.linkFaults {
			if pair[0] == n {
				t.Links[pair[1].addresses["node"]], t.Links[pair[1].addresses["gossip"]] = l, l
			}
		}
		_ = json.NewEncoder(n.stdin).Encode(t) // the node may have exited
	}
}
