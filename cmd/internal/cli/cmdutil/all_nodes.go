package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// NodeResponse is what came of a request to one node.
type NodeResponse[T any] struct {
	Node  string
	Reply T
	Err   error
}

// SendToAllNodes sends a request to all nodes of the cluster at once: directly to those that the flags find, and through the first of them
// to the others. send puts prefix before its path. The answers are sorted by node.
func SendToAllNodes[T any](c *cobra.Command, e program.Environment, t *NodeFinder, send func(n admin.Client, prefix string, reply *T) error) ([]NodeResponse[T], error) {
	found, err := t.FindAll(c, e, true)
	if err != nil {
		return nil, err
	}
	var members admin.MemberList
	if err := found.Nodes[0].Get(c.Context(), "/members", &members); err != nil {
		return nil, err
	}
	names := NodeNames(found.Nodes)
	for _, m := range members.Nodes {
		names = append(names, m.Node)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	answers := make([]NodeResponse[T], len(names))
	var all sync.WaitGroup
	for i, name := range names {
		n, prefix := found.Nodes[0], "/nodes/"+url.PathEscape(name)
		if at := slices.Index(NodeNames(found.Nodes), name); at >= 0 {
			n, prefix = found.Nodes[at], ""
		}
		n.Name, answers[i].Node = name, name // errors name the node that is meant
		all.Go(func() { answers[i].Err = send(n, prefix, &answers[i].Reply) })
	}
	all.Wait()
	return answers, nil
}

// MissingNode is a node that has not done what all were asked to do.
type MissingNode struct {
	Node string `json:"node"`
	// TooOld says that its release does not know the request.
	TooOld bool   `json:"too_old,omitempty"`
	Why    string `json:"why"`
}

func (a NodeResponse[T]) Missing() MissingNode {
	if r, ok := errors.AsType[*admin.ResponseError](a.Err); ok && r.FromOlderRelease() {
		return MissingNode{Node: a.Node, TooOld: true, Why: "it runs an older release, which does not have this command"}
	}
	if e, ok := errors.AsType[*exit.Error](a.Err); ok {
		return MissingNode{Node: a.Node, Why: e.Text}
	}
	return MissingNode{Node: a.Node, Why: a.Err.Error()}
}

func WriteMissingNodes(w io.Writer, all []MissingNode) {
	for _, m := range all {
		fmt.Fprintf(w, "!! node %s is left out: %s\n", m.Node, terminal.Printable(m.Why))
	}
}
