package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// getTimeout is how long a ClusterClient waits for an answer that takes a node no work.
const getTimeout = 2 * time.Second

// ClusterClient sends requests to any node of the cluster while nodes come and go: directly to those that the flags find, and through these to the others.
type ClusterClient struct {
	Cmd    *cobra.Command
	Env    program.Environment
	Finder *NodeFinder
	// FoundNodes are the nodes that the flags found last. There is at least one.
	FoundNodes []admin.Client
}

func NewClusterClient(c *cobra.Command, e program.Environment, finder *NodeFinder) (*ClusterClient, error) {
	all, err := finder.FindAll(c, e, true)
	return &ClusterClient{Cmd: c, Env: e, Finder: finder, FoundNodes: all.Nodes}, err
}

// Refresh finds the nodes again. A node that has restarted has another token, and may have another port.
func (cc *ClusterClient) Refresh() {
	if all, err := cc.Finder.FindAll(cc.Cmd, cc.Env, false); err == nil {
		cc.FoundNodes = all.Nodes
	}
}

// Get reads a path of a node's admin port.
func (cc *ClusterClient) Get(node, path string, out any) error {
	return cc.send(node, func(n admin.Client, prefix string) error {
		_, err := n.Do(cc.Cmd.Context(), getTimeout, http.MethodGet, prefix+path, nil, out, "")
		return err
	})
}

// Post has a node do something that may be asked for twice.
func (cc *ClusterClient) Post(node, path string, in, out any) error {
	return cc.send(node, func(n admin.Client, prefix string) error {
		return n.PostWithTimeout(cc.Cmd.Context(), admin.RequestTimeout, prefix+path, in, out)
	})
}

func (cc *ClusterClient) send(node string, request func(n admin.Client, prefix string) error) (err error) {
	if i := slices.Index(NodeNames(cc.FoundNodes), node); i >= 0 {
		return request(cc.FoundNodes[i], "")
	}
	for _, n := range cc.FoundNodes {
		err = request(n, "/nodes/"+url.PathEscape(node))
		if _, responded := errors.AsType[*admin.ResponseError](err); responded || err == nil {
			break
		}
	}
	return err
}

// Members returns the cluster as the first node that answers sees it.
func (cc *ClusterClient) Members() (l admin.MemberList, err error) {
	for _, n := range cc.FoundNodes {
		if err = cc.Get(n.Name, "/members", &l); err == nil {
			break
		}
	}
	return l, err
}

// NodeResponse is what came of a request to one node.
type NodeResponse[T any] struct {
	Node  string
	Reply T
	Err   error
}

// SendToAllNodes sends a request to all nodes of the cluster at once: directly to those that the flags find, and through the first of them
// to the others. send puts prefix before its path. The answers are sorted by node.
func SendToAllNodes[T any](c *cobra.Command, e program.Environment, finder *NodeFinder, send func(n admin.Client, prefix string, reply *T) error) ([]NodeResponse[T], error) {
	found, err := finder.FindAll(c, e, true)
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
	responses := make([]NodeResponse[T], len(names))
	var requests sync.WaitGroup
	for i, name := range names {
		n, prefix := found.Nodes[0], "/nodes/"+url.PathEscape(name)
		if index := slices.Index(NodeNames(found.Nodes), name); index >= 0 {
			n, prefix = found.Nodes[index], ""
		}
		n.Name, responses[i].Node = name, name // errors name the node that is meant
		requests.Go(func() { responses[i].Err = send(n, prefix, &responses[i].Reply) })
	}
	requests.Wait()
	return responses, nil
}

// MissingNode is a node that has not done what all were asked to do.
type MissingNode struct {
	Node string `json:"node"`
	// TooOld says that its release does not know the request.
	TooOld bool   `json:"too_old,omitempty"`
	Reason string `json:"why"`
}

func (r NodeResponse[T]) AsMissingNode() MissingNode {
	if responseErr, ok := errors.AsType[*admin.ResponseError](r.Err); ok && responseErr.FromOlderRelease() {
		return MissingNode{Node: r.Node, TooOld: true, Reason: "it runs an older release, which does not have this command"}
	}
	if e, ok := errors.AsType[*exit.Error](r.Err); ok {
		return MissingNode{Node: r.Node, Reason: e.Text}
	}
	return MissingNode{Node: r.Node, Reason: r.Err.Error()}
}

func WriteMissingNodes(w io.Writer, all []MissingNode) {
	for _, m := range all {
		fmt.Fprintf(w, "!! node %s is left out: %s\n", m.Node, terminal.Printable(m.Reason))
	}
}

func FindMember(l admin.MemberList, name string) (admin.Member, bool) {
	for _, m := range l.Nodes {
		if m.Node == name {
			return m, true
		}
	}
	return admin.Member{}, false
}
