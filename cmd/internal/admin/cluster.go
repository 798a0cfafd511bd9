package admin

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"

	"holon/cmd/internal/terminal"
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

// ClusterStatus is what GET /cluster answers and `holon describe --cluster -o json` prints: how every node is.
type ClusterStatus struct {
	ServedBy string       `json:"asked"`
	Nodes    []NodeReport `json:"nodes"`
	// MissingModules are the modules that the cluster had or needs, and that no node runs.
	MissingModules []ClusterProblem `json:"nowhere,omitempty"`
	// Warnings name the nodes that lack a backup or an outlet which the asked node has, as the target of a move may.
	Warnings []string `json:"warnings,omitempty"`
}

// MergeOpenMoves returns the moves of all nodes that have not ended.
func (s ClusterStatus) OpenMoves() (all []Move) {
	for _, n := range s.Nodes {
		if n.Status != nil {
			all = MergeOpenMoves(all, n.Node, n.Status.Moves)
		}
	}
	return all
}

// NodeReport is a node as it tells itself, or as others see it and why it could not be asked.
type NodeReport struct {
	Node    string      `json:"node"`
	Address string      `json:"address"`
	State   string      `json:"state"`
	Status  *NodeStatus `json:"status,omitempty"`
	Fault   string      `json:"fault,omitempty"`
}

// StartAdvice is how to start a module that no node runs.
type StartAdvice struct {
	// Command does it. Elsewhere says that it prints what to type on another machine.
	Command        string
	OnOtherMachine bool
	// Home is the node that has the module's data, "" for none.
	Home string
}

// AdviseStart returns it for a module, with the addresses of the cluster that l shows. DataDir is that of the node that was asked, and
// isDefault says that commands find it without a flag.
func AdviseStart(members MemberList, program, module, dataDir string, isDefaultDataDir bool) StartAdvice {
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
		if _, err := os.Stat(filepath.Join(dataDir, NodesDir, h.Node)); err != nil { // the node has another data dir
			dataDirFlag = " --data-dir DIR   # that of node " + h.Node + "; if it is lost, restore that node's backup into DIR first"
		}
		return StartAdvice{Home: h.Node, Command: program + " run -m " + module + " --name " + h.Node + joinFlag + dataDirFlag}
	}
	if gossipAddr != "" && !terminal.IsLoopback(gossipAddr) {
		return StartAdvice{OnOtherMachine: true, Command: program + " token create -m " + module + dataDirFlag}
	}
	return StartAdvice{Command: program + " run -m " + module + joinFlag + dataDirFlag}
}

// BootTime is when a process was started: its boot id is made then and has the time in it.
func BootTime(boot string) time.Time {
	id, err := uuid.Parse(boot)
	if err != nil || id.Version() != 7 {
		return time.Time{}
	}
	return time.Unix(id.Time().UnixTime()).UTC()
}
