package admin

import (
	"os"
	"path/filepath"

	"holon/cmd/internal/terminal"
)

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
func AdviseStart(l MemberList, program, module, dataDir string, isDefault bool) StartAdvice {
	join, more, at := "", "", gossipOf(l)
	if at != "" {
		join = " --join " + at
	}
	if !isDefault {
		more = " --data-dir " + terminal.ShellQuote(dataDir)
	}
	for _, h := range l.Homes {
		if h.Module != module || h.NodePresent {
			continue
		}
		if _, err := os.Stat(filepath.Join(dataDir, NodesDir, h.Node)); err != nil { // the node has another data dir
			more = " --data-dir DIR   # that of node " + h.Node + "; if it is lost, restore that node's backup into DIR first"
		}
		return StartAdvice{Home: h.Node, Command: program + " run -m " + module + " --name " + h.Node + join + more}
	}
	if at != "" && !terminal.IsLoopback(at) {
		return StartAdvice{OnOtherMachine: true, Command: program + " token create -m " + module + more}
	}
	return StartAdvice{Command: program + " run -m " + module + join + more}
}

// gossipOf is where the node that was asked can be joined.
func gossipOf(l MemberList) string {
	for _, n := range l.Nodes {
		if n.Node == l.ServedBy {
			return n.Gossip
		}
	}
	return ""
}
