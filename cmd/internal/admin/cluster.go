package admin

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
)

// MemberList describes the cluster from one node's point of view. GET /members returns it, and `holon members -o json` prints it.
type MemberList struct {
	// ServedBy is the node that made the list, and Cluster is the ID of its cluster.
	ServedBy string   `json:"asked"`
	Cluster  string   `json:"cluster"`
	Nodes    []Member `json:"nodes"`
	// Homes lists, for each module, the node that has its data or had it last.
	Homes []ModuleDataLocation `json:"homes"`
	// Moves lists the unfinished moves of modules between nodes. The `holon members` command fills in this field by querying each
	// node.
	Moves []Move `json:"moves,omitempty"`
	// Seeds lists the addresses that the node is configured to join. JoinFault is the error if joining has failed so far.
	Seeds     []string `json:"seeds,omitempty"`
	JoinFault string   `json:"join_fault,omitempty"`
}

// Member describes one node of the cluster. The field State holds a cluster.State, or the constant StateLost.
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

// ModuleDataLocation names the node that has a module's data.
type ModuleDataLocation struct {
	Module string `json:"module"`
	Store  string `json:"store"`
	Node   string `json:"node"`
	// NodePresent is true if the process that last owned the module's data is still a member of the cluster.
	NodePresent bool `json:"here"`
	// Starting is true if the node has been restarted and its new process is still starting.
	Starting bool `json:"starting,omitempty"`
}

// StateLost is the state that a node reports for its peers when it has lost contact with all of them at once. The peers may still be
// running, because the reporting node's own network may have failed.
const StateLost = "lost"

// MemberChange is one change of a member, as `holon members --watch` reports it.
type MemberChange struct {
	Time        time.Time `json:"time"`
	Node        string    `json:"node"`
	Description string    `json:"what"`
}

// ClusterStatus has the status of every node. GET /cluster returns it, and `holon describe --cluster -o json` prints it.
type ClusterStatus struct {
	ServedBy string       `json:"asked"`
	Nodes    []NodeReport `json:"nodes"`
	// MissingModules lists the modules that the cluster had or needs, but that no node runs.
	MissingModules []ClusterProblem `json:"nowhere,omitempty"`
	// Warnings names the nodes that lack a continuous backup or an outgoing broker connection that the reporting node has. That can
	// happen after a module has moved to another node.
	Warnings []string `json:"warnings,omitempty"`
}

// UnfinishedMoves returns the unfinished moves of modules between nodes, as reported by all nodes.
func (s ClusterStatus) UnfinishedMoves() (all []Move) {
	for _, n := range s.Nodes {
		if n.Status != nil {
			all = MergeUnfinishedMoves(all, n.Node, n.Status.Moves)
		}
	}
	return all
}

// NodeReport is one node in a [ClusterStatus]. If the node did not respond, Status is nil and Fault has the reason.
type NodeReport struct {
	Node    string      `json:"node"`
	Address string      `json:"address"`
	State   string      `json:"state"`
	Status  *NodeStatus `json:"status,omitempty"`
	Fault   string      `json:"fault,omitempty"`
}

// StartCommandSuggestion says how to start a module that no node runs.
type StartCommandSuggestion struct {
	// Command is the command line that starts the module. If OnOtherMachine is true, the module must start on another machine. Command
	// then only prints the command line to run there.
	Command        string
	OnOtherMachine bool
	// Home is the node that has the module's data, or "" if there is none.
	Home string
}

// SuggestStartCommand returns the command that an operator should run to start a module in this cluster. dataDir is the data directory
// of the node that listed the members. isDefaultDataDir is true if that directory needs no --data-dir flag.
func SuggestStartCommand(members MemberList, program, module, dataDir string, isDefaultDataDir bool) StartCommandSuggestion {
	var joinFlag, dataDirFlag, gossipAddr string
	if i := slices.IndexFunc(members.Nodes, func(n Member) bool { return n.Node == members.ServedBy }); i >= 0 && members.Nodes[i].Gossip != "" {
		gossipAddr = members.Nodes[i].Gossip
		joinFlag = " --join " + gossipAddr
	}
	if !isDefaultDataDir {
		dataDirFlag = " --data-dir " + terminal.ShellQuote(dataDir)
	}
	for _, h := range members.Homes {
		if h.Module != module || h.NodePresent {
			continue
		}
		if _, err := os.Stat(filepath.Join(dataDir, NodesDir, h.Node)); err != nil { // the node uses another data dir
			dataDirFlag = " --data-dir DIR   # that of node " + h.Node + "; if it is lost, restore that node's backup into DIR first"
		}
		return StartCommandSuggestion{Home: h.Node, Command: program + " run -m " + module + " --name " + h.Node + joinFlag + dataDirFlag}
	}
	if gossipAddr != "" && !terminal.IsLoopback(gossipAddr) {
		return StartCommandSuggestion{OnOtherMachine: true, Command: program + " token create -m " + module + dataDirFlag}
	}
	return StartCommandSuggestion{Command: program + " run -m " + module + joinFlag + dataDirFlag}
}
