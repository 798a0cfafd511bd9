package admin

// ClusterStatus is what GET /cluster answers and `holon describe --cluster -o json` prints: how every node is.
type ClusterStatus struct {
	ServedBy string       `json:"asked"`
	Nodes    []NodeReport `json:"nodes"`
	// MissingModules are the modules that the cluster had or needs, and that no node runs.
	MissingModules []ClusterProblem `json:"nowhere,omitempty"`
	// Warnings name the nodes that lack a backup or an outlet which the asked node has, as the target of a move may.
	Warnings []string `json:"warnings,omitempty"`
}

// NodeReport is a node as it tells itself, or as others see it and why it could not be asked.
type NodeReport struct {
	Node    string      `json:"node"`
	Address string      `json:"address"`
	State   string      `json:"state"`
	Status  *NodeStatus `json:"status,omitempty"`
	Fault   string      `json:"fault,omitempty"`
}
