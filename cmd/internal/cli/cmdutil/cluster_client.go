package cmdutil

import (
	"cmp"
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

// getTimeout limits [ClusterClient.Get]. It is short, because these requests need no work on the node.
const getTimeout = 2 * time.Second

// ClusterClient sends admin requests to any node of the cluster, even while nodes start and stop. It connects directly to the nodes
// that Finder finds. It reaches any other node by using a found node as a proxy.
type ClusterClient struct {
	Cmd    *cobra.Command
	Env    program.CommandEnvironment
	Finder *NodeFinder
	// FoundNodes are the running nodes from the latest search. The client connects to them directly. The list is never empty.
	FoundNodes []admin.Client
}

// NewClusterClient finds the running nodes, and returns a client that uses them.
func NewClusterClient(c *cobra.Command, e program.CommandEnvironment, finder *NodeFinder) (*ClusterClient, error) {
	all, err := finder.FindAll(c, e, true)
	return &ClusterClient{Cmd: c, Env: e, Finder: finder, FoundNodes: all.Nodes}, err
}

// RefreshNodes searches for the running nodes again. This is needed after a node restarts, because its admin token changes, and its port
// may change too.
func (cc *ClusterClient) RefreshNodes() {
	if all, err := cc.Finder.FindAll(cc.Cmd, cc.Env, false); err == nil {
		cc.FoundNodes = all.Nodes
	}
}

// Get sends a GET request to the named node's admin port, and decodes the response into out.
func (cc *ClusterClient) Get(node, path string, out any) error {
	return cc.send(node, func(n admin.Client, prefix string) error {
		_, err := n.Do(cc.Cmd.Context(), getTimeout, http.MethodGet, prefix+path, nil, out, "")
		return err
	})
}

// Post sends a command to the named node. The command must be idempotent, because Post may send it again through another node.
func (cc *ClusterClient) Post(node, path string, in, out any) error {
	return cc.send(node, func(n admin.Client, prefix string) error {
		return n.PostWithTimeout(cc.Cmd.Context(), admin.RequestTimeout, prefix+path, in, out)
	})
}

// send delivers a request to the named node, directly if possible. Otherwise it tries each node in cc.FoundNodes as a proxy, until one
// responds. The request function gets the client to use, and a prefix to put before its path.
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

// Members returns the cluster's members, as listed by the first node that responds.
func (cc *ClusterClient) Members() (l admin.MemberList, err error) {
	for _, n := range cc.FoundNodes {
		if err = cc.Get(n.Name, "/members", &l); err == nil {
			break
		}
	}
	return l, err
}

// NodeResponse is the result of a request to one node: a reply or an error.
type NodeResponse[T any] struct {
	Node  string
	Reply T
	Err   error
}

// SendToAllNodes sends a request to every node of the cluster concurrently, and returns the responses sorted by node name.
//
// The callback send makes the request for one node. A node that the finder cannot reach directly is reached through the first found
// node, as a proxy. For that to work, the callback must begin its URL path with the given prefix.
func SendToAllNodes[T any](c *cobra.Command, e program.CommandEnvironment, finder *NodeFinder, send func(n admin.Client, prefix string, reply *T) error) ([]NodeResponse[T], error) {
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
		n.Name, responses[i].Node = name, name // Errors must name the target node, not the proxy.
		requests.Go(func() { responses[i].Err = send(n, prefix, &responses[i].Reply) })
	}
	requests.Wait()
	return responses, nil
}

// MissingNode names a node that is left out of a cluster-wide result, because the request to that node failed.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"why"`
}

// AsMissingNode converts a failed response into the node's name and the reason for the failure. r.Err must not be nil.
func (r NodeResponse[T]) AsMissingNode() MissingNode {
	if e, ok := errors.AsType[*exit.Error](r.Err); ok {
		return MissingNode{Node: r.Node, Reason: e.Text}
	}
	return MissingNode{Node: r.Node, Reason: r.Err.Error()}
}

// WriteMissingNodes prints a warning for each node that is missing from a command's result.
func WriteMissingNodes(w io.Writer, all []MissingNode) {
	for _, m := range all {
		fmt.Fprintf(w, "!! node %s is left out: %s\n", m.Node, terminal.Printable(m.Reason))
	}
}

// LacksResponse reports whether a node may have what the others have not found.
func LacksResponse[T any](responses []NodeResponse[T]) bool {
	return len(responses) == 0 || slices.ContainsFunc(responses, func(r NodeResponse[T]) bool { return r.Err != nil })
}

// NoResponseError is the error of a command that has found nothing while some nodes have not answered. A script must not take that for an
// empty result. what names the things that the command has looked for. advice may be empty.
func NoResponseError(what, advice string) error {
	return exit.Errorf(cmp.Or(advice, "check the nodes with holon members, then repeat the command"),
		"cannot tell whether there are such %s, because the answer of a node is missing", what)
}

// FindMember returns the node with this name, and whether the list has it.
func FindMember(l admin.MemberList, name string) (admin.Member, bool) {
	for _, m := range l.Nodes {
		if m.Node == name {
			return m, true
		}
	}
	return admin.Member{}, false
}
