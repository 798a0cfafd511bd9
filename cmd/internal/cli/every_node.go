package cli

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

// nodeAnswer is what came of a request to one node.
type nodeAnswer[T any] struct {
	node  string
	reply T
	err   error
}

// askEveryNode sends a request to all nodes of the cluster at once: directly to those that the flags find, and through the first of them
// to the others. send puts prefix before its path. The answers are sorted by node.
func askEveryNode[T any](c *cobra.Command, e program.Environment, t *targeting, send func(n admin.Target, prefix string, reply *T) error) ([]nodeAnswer[T], error) {
	found, err := t.findAll(c, e, true)
	if err != nil {
		return nil, err
	}
	var members admin.MemberList
	if err := found.nodes[0].Look(c.Context(), "/members", &members); err != nil {
		return nil, err
	}
	names := namesOf(found.nodes)
	for _, m := range members.Nodes {
		names = append(names, m.Node)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	answers := make([]nodeAnswer[T], len(names))
	var all sync.WaitGroup
	for i, name := range names {
		n, prefix := found.nodes[0], "/nodes/"+url.PathEscape(name)
		if at := slices.Index(namesOf(found.nodes), name); at >= 0 {
			n, prefix = found.nodes[at], ""
		}
		n.Name, answers[i].node = name, name // errors name the node that is meant
		all.Go(func() { answers[i].err = send(n, prefix, &answers[i].reply) })
	}
	all.Wait()
	return answers, nil
}

// missingNode is a node that has not done what all were asked to do.
type missingNode struct {
	Node string `json:"node"`
	// TooOld says that its release does not know the request.
	TooOld bool   `json:"too_old,omitempty"`
	Why    string `json:"why"`
}

func (a nodeAnswer[T]) missing() missingNode {
	if r, ok := errors.AsType[*admin.Refusal](a.err); ok && r.TooOld() {
		return missingNode{Node: a.node, TooOld: true, Why: "it runs an older release, which does not have this command"}
	}
	if e, ok := errors.AsType[*exit.Error](a.err); ok {
		return missingNode{Node: a.node, Why: e.Text}
	}
	return missingNode{Node: a.node, Why: a.err.Error()}
}

func writeMissing(w io.Writer, all []missingNode) {
	for _, m := range all {
		fmt.Fprintf(w, "!! node %s is left out: %s\n", m.Node, terminal.Printable(m.Why))
	}
}
