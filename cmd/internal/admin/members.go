package admin

import (
	"time"
)

// MemberList is what GET /members answers and `holon members -o json` prints: the cluster as one node sees it.
type MemberList struct {
	// ServedBy is the node that answers, Cluster its cluster's id.
	ServedBy string   `json:"asked"`
	Cluster  string   `json:"cluster"`
	Nodes    []Member `json:"nodes"`
	// Homes say which node has the data of which module, or had it last.
	Homes []MemberHome `json:"homes"`
	// Moves are those that have not ended. The command asks each node for them.
	Moves []Move `json:"moves,omitempty"`
	// Seeds are where the node was told to join; JoinFault is why that has come to nothing so far.
	Seeds     []string `json:"seeds,omitempty"`
	JoinFault string   `json:"join_fault,omitempty"`
}

// Member is a node. Lost ones went all at once, and may still be there.
type Member struct {
	Node    string         `json:"node"`
	Boot    string         `json:"boot"`
	State   string         `json:"state"`
	Modules []MemberModule `json:"modules"`
	Address string         `json:"address"`
	Gossip  string         `json:"gossip"`
	Version string         `json:"version"`
	Started time.Time      `json:"started,omitzero"`
}

// MemberModule is a module that a node runs.
type MemberModule struct {
	Name  string `json:"name"`
	Major int    `json:"major"`
	State string `json:"state"`
}

// MemberHome says where the data of a module is.
type MemberHome struct {
	Module string `json:"module"`
	Store  string `json:"store"`
	Node   string `json:"node"`
	// NodePresent says that the node is in the view.
	NodePresent bool `json:"here"`
	// Starting says that a newer run of that node is starting.
	Starting bool `json:"starting,omitempty"`
}

// StateLost is the state of a node that went together with all others: it may be this node that is cut off.
const StateLost = "lost"

// MemberChange is one thing that became different.
type MemberChange struct {
	Time        time.Time `json:"time"`
	Node        string    `json:"node"`
	Description string    `json:"what"`
}
