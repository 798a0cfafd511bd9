package admin

// StatusList is what GET /cluster answers and `holon describe --cluster -o json` prints: how every node is.
type StatusList struct {
	Asked string        `json:"asked"`
	Nodes []NodeOutlook `json:"nodes"`
	// Nowhere are the modules that the cluster had or needs, and that no node runs.
	Nowhere []PulseTrouble `json:"nowhere,omitempty"`
	// Warnings name the nodes that lack a backup or an outlet which the asked node has, as the target of a move may.
	Warnings []string `json:"warnings,omitempty"`
}

// NodeOutlook is a node as it tells itself, or as others see it and why it could not be asked.
type NodeOutlook struct {
	Node    string      `json:"node"`
	Address string      `json:"address"`
	State   string      `json:"state"`
	Status  *NodeStatus `json:"status,omitempty"`
	Fault   string      `json:"fault,omitempty"`
}
