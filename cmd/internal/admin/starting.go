package admin

import (
	"os"
	"path/filepath"

	"holon/cmd/internal/terminal"
)

// Start is how to start a module that no node runs.
type Start struct {
	// Command does it. Elsewhere says that it prints what to type on another machine.
	Command   string
	Elsewhere bool
	// Home is the node that has the module's data, "" for none.
	Home string
}

// StartOf returns it for a module, with the addresses of the cluster that l shows. DataDir is that of the node that was asked, and
// isDefault says that commands find it without a flag.
func StartOf(l MemberList, program, module, dataDir string, isDefault bool) Start {
	join, more, at := "", "", gossipOf(l)
	if at != "" {
		join = " --join " + at
	}
	if !isDefault {
		more = " --data-dir " + terminal.ShellQuote(dataDir)
	}
	for _, h := range l.Homes {
		if h.Module != module || h.Here {
			continue
		}
		if _, err := os.Stat(filepath.Join(dataDir, NodesDir, h.Node)); err != nil { // the node has another data dir
			more = " --data-dir DIR   # that of node " + h.Node + "; if it is lost, restore that node's backup into DIR first"
		}
		return Start{Home: h.Node, Command: program + " run -m " + module + " --name " + h.Node + join + more}
	}
	if at != "" && !terminal.IsLoopback(at) {
		return Start{Elsewhere: true, Command: program + " token create -m " + module + more}
	}
	return Start{Command: program + " run -m " + module + join + more}
}

// gossipOf is where the node that was asked can be joined.
func gossipOf(l MemberList) string {
	for _, n := range l.Nodes {
		if n.Node == l.Asked {
			return n.Gossip
		}
	}
	return ""
}
