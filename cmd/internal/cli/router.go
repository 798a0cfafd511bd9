package cli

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

// lookWithin is how long a router waits for an answer that takes a node no work.
const lookWithin = 2 * time.Second

// router sends requests to any node of the cluster while nodes come and go: directly to those that the flags find, and through these to the others.
type router struct {
	c  *cobra.Command
	e  program.Environment
	at *targeting
	// found are the nodes that the flags found last. There is at least one.
	found []admin.Target
}

func newRouter(c *cobra.Command, e program.Environment, at *targeting) (*router, error) {
	all, err := at.findAll(c, e, true)
	return &router{c: c, e: e, at: at, found: all.nodes}, err
}

// refresh finds the nodes again. A node that has restarted has another token, and may have another port.
func (r *router) refresh() {
	if all, err := r.at.findAll(r.c, r.e, false); err == nil {
		r.found = all.nodes
	}
}

// look reads a path of a node's admin port.
func (r *router) look(node, path string, out any) error {
	return r.send(node, func(n admin.Target, prefix string) error {
		_, err := n.Call(r.c.Context(), lookWithin, http.MethodGet, prefix+path, nil, out, "")
		return err
	})
}

// change has a node do something that may be asked for twice.
func (r *router) change(node, path string, in, out any) error {
	return r.send(node, func(n admin.Target, prefix string) error {
		return n.ChangeWithin(r.c.Context(), admin.CallTimeout, prefix+path, in, out)
	})
}

func (r *router) send(node string, request func(n admin.Target, prefix string) error) (err error) {
	if i := slices.Index(namesOf(r.found), node); i >= 0 {
		return request(r.found[i], "")
	}
	for _, n := range r.found {
		err = request(n, "/nodes/"+url.PathEscape(node))
		if _, answered := errors.AsType[*admin.Refusal](err); answered || err == nil {
			break
		}
	}
	return err
}

// members returns the cluster as the first node that answers sees it.
func (r *router) members() (l admin.MemberList, err error) {
	for _, n := range r.found {
		if err = r.look(n.Name, "/members", &l); err == nil {
			break
		}
	}
	return l, err
}
