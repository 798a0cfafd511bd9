package fleet

import (
	"encoding/json"
	"time"
)

// networkState is the state of the network between two nodes.
type networkState struct {
	RTT time.Duration
	Cut bool
}

// networkFaultTable holds the simulated network faults between one node and its peers. The parent process sends it as JSON to the node's
// standard input. The map Links has two entries for each affected peer: its address for calls, and its gossip address.
type networkFaultTable struct {
	Links map[string]networkState
	// Others is the network state for every address that is not in Links, such as the address of a node that is still starting.
	Others networkState
}

// DelayNetwork slows down the connections between two nodes to the round-trip time rtt, until RestoreNetwork is called. Gossip packets
// are not delayed.
func (f *Fleet) DelayNetwork(a, b *Node, rtt time.Duration) {
	f.setNetworkState(a, b, networkState{RTT: rtt})
}

// CutNetwork simulates a network partition between two nodes, until RestoreNetwork is called. Neither node gets an error. Gossip
// packets are lost. The bytes of a connection arrive after the partition, as if TCP had sent them again.
func (f *Fleet) CutNetwork(a, b *Node) { f.setNetworkState(a, b, networkState{Cut: true}) }

// setNetworkState sets the state of the link between two nodes, in both directions.
func (f *Fleet) setNetworkState(a, b *Node, state networkState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linkFaults[[2]*Node{a, b}], f.linkFaults[[2]*Node{b, a}] = state, state
	f.sendNetworkFaults()
}

// RestoreNetwork removes all simulated network delays and partitions.
func (f *Fleet) RestoreNetwork() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.linkFaults)
	f.sendNetworkFaults()
}

// sendNetworkFaults sends each node the simulated network faults that currently apply to it. The caller holds mu.
func (f *Fleet) sendNetworkFaults() {
	for _, n := range f.Nodes {
		if !f.options.LinkFaults || n.child == nil {
			continue
		}
		t := networkFaultTable{Links: make(map[string]networkState), Others: networkState{RTT: f.options.RTT}}
		for pair, l := range f.linkFaults {
			if pair[0] == n {
				t.Links[pair[1].addresses["node"]], t.Links[pair[1].addresses["gossip"]] = l, l
			}
		}
		_ = json.NewEncoder(n.stdin).Encode(t) // the node may have exited
	}
}
