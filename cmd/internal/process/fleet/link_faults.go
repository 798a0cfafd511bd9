package fleet

import (
	"encoding/json"
	"time"
)

// link is the state of the network between two nodes.
type link struct {
	RTT time.Duration
	Cut bool
}

// table is what a node reads on its standard input: its links, by the node address and the gossip address of the other end.
type table struct {
	Links map[string]link
	// Others is the link to any other address, such as that of a node that is starting.
	Others link
}

// Delay sets the round-trip time of the connections between two nodes, until Heal. Gossip packets are not delayed.
func (f *Fleet) Delay(a, b *Node, rtt time.Duration) { f.set(a, b, link{RTT: rtt}) }

// Cut lets nothing pass between two nodes, until Heal. Neither gets an error. Gossip packets are lost, and bytes of a connection arrive after
// Heal, as TCP would send them again.
func (f *Fleet) Cut(a, b *Node) { f.set(a, b, link{Cut: true}) }

func (f *Fleet) set(a, b *Node, l link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults[[2]*Node{a, b}], f.faults[[2]*Node{b, a}] = l, l
	f.steer()
}

// Heal ends every Delay and Cut.
func (f *Fleet) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.faults)
	f.steer()
}

// steer sends each node its table. The caller holds mu.
func (f *Fleet) steer() {
	for _, n := range f.Nodes {
		if !f.options.Links || n.child == nil {
			continue
		}
		t := table{Links: make(map[string]link), Others: link{RTT: f.options.RTT}}
		for pair, l := range f.faults {
			if pair[0] == n {
				t.Links[pair[1].addresses["node"]], t.Links[pair[1].addresses["gossip"]] = l, l
			}
		}
		_ = json.NewEncoder(n.stdin).Encode(t) // the node may have ended
	}
}
