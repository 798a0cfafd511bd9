package cmdutil

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
)

// lookWithin is how long a ClusterClient waits for an answer that takes a node no work.
const lookWithin = 2 * time.Second

// ClusterClient sends requests to any node of the cluster while nodes come and go: directly to those that the flags find, and through these to the others.
type ClusterClient struct {
	Cmd    *cobra.Command
	Env    program.Environment
	Finder *NodeFinder
	// Found are the nodes that the flags found last. There is at least one.
	Found []admin.Client
}

func NewClusterClient(c *cobra.Command, e program.Environment, at *NodeFinder) (*ClusterClient, error) {
	all, err := at.FindAll(c, e, true)
	return &ClusterClient{Cmd: c, Env: e, Finder: at, Found: all.Nodes}, err
}

// Refresh finds the nodes again. A node that has restarted has another token, and may have another port.
func (r *ClusterClient) Refresh() {
	if all, err := r.Finder.FindAll(r.Cmd, r.Env, false); err == nil {
		r.Found = all.Nodes
	}
}

// Look reads a path of a node's admin port.
func (r *ClusterClient) Look(node, path string, out any) error {
	return r.send(node, func(n admin.Client, prefix string) error {
		_, err := n.Do(r.Cmd.Context(), lookWithin, http.MethodGet, prefix+path, nil, out, "")
		return err
	})
}

// Change has a node do something that may be asked for twice.
func (r *ClusterClient) Change(node, path string, in, out any) error {
	return r.send(node, func(n admin.Client, prefix string) error {
		return n.PostWithTimeout(r.Cmd.Context(), admin.RequestTimeout, prefix+path, in, out)
	})
}

func (r *ClusterClient) send(node string, request func(n admin.Client, prefix string) error) (err error) {
	if i := slices.Index(NodeNames(r.Found), node); i >= 0 {
		return request(r.Found[i], "")
	}
	for _, n := range r.Found {
		err = request(n, "/nodes/"+url.PathEscape(node))
		if _, answered := errors.AsType[*admin.ResponseError](err); answered || err == nil {
			break
		}
	}
	return err
}

// Members returns the cluster as the first node that answers sees it.
func (r *ClusterClient) Members() (l admin.MemberList, err error) {
	for _, n := range r.Found {
		if err = r.Look(n.Name, "/members", &l); err == nil {
			break
		}
	}
	return l, err
}
