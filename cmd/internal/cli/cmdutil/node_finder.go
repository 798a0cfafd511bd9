package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/configs/runtime/loader"
)

// NodeFinder finds the running node that a command is sent to. It holds the values of --admin and --node.
type NodeFinder struct {
	AdminAddr, NodeName string
	// AnyNode lets [NodeFinder.Post] pick any running node, instead of failing if there are several. Set it for requests that any node
	// can forward to the right module.
	AnyNode bool
	// Modules optionally lists modules that the command is about. If several nodes run, Find prefers a node with one of these modules.
	Modules []string
	// Subscriber optionally names an event subscriber that the command is about. If several nodes run, Find prefers a node that
	// delivers events to this subscriber.
	Subscriber string
}

// AddFlags adds the flags that select a node, --admin and --node, and a flag for every setting. The setting flags are hidden, except
// --config, --data-dir and the flags named in visibleFlags.
func (f *NodeFinder) AddFlags(c *cobra.Command, visibleFlags ...string) {
	c.Flags().StringVar(&f.AdminAddr, "admin", "", "host:port of a node's admin port ("+settings.AdminVariable+", default a node of the data dir)")
	c.Flags().StringVar(&f.NodeName, "node", "", "name of a node of the data dir, where several run")
	c.MarkFlagsMutuallyExclusive("admin", "node")
	AddSettingFlags(c, append(visibleFlags, "data-dir")...)
}

// Find returns the node that a command should be sent to. It looks at the flags first, then at the environment variables, and then for
// running nodes in the data dir.
//
// If several nodes qualify, a read-only command gets the first node, and any other command gets an error.
func (f *NodeFinder) Find(c *cobra.Command, e program.CommandEnvironment, readOnly bool) (admin.Client, error) {
	all, err := f.FindAll(c, e, readOnly)
	if err != nil {
		return admin.Client{}, err
	}
	if len(all.Nodes) > 1 && (len(f.Modules) > 0 || f.Subscriber != "") {
		all.Nodes = f.FilterByModuleOrSubscriber(c.Context(), all.Nodes)
	}
	if readOnly {
		return all.Nodes[0], nil
	}
	return all.OnlyNode()
}

// FoundNodes holds the running nodes that a command may use. It has at least one node.
type FoundNodes struct {
	Nodes   []admin.Client
	DataDir string
}

// OnlyNode returns the only node, or an error if there are several.
func (found FoundNodes) OnlyNode() (admin.Client, error) {
	if len(found.Nodes) > 1 {
		return admin.Client{}, found.MultipleNodesError()
	}
	return found.Nodes[0], nil
}

// MultipleNodesError returns the error that tells the user to choose one of the nodes.
func (found FoundNodes) MultipleNodesError() error {
	return exit.Errorf("choose one with --node NAME", "several nodes run in %s: %s", found.DataDir, strings.Join(NodeNames(found.Nodes), ", "))
}

// FindAll loads the settings, and returns the node that the user has named, or else all running nodes of the data dir. It returns an
// error if no node runs.
func (f *NodeFinder) FindAll(c *cobra.Command, e program.CommandEnvironment, readOnly bool) (FoundNodes, error) {
	s, err := settings.Load(c, e)
	if _, invalidConfig := errors.AsType[*loader.Error](err); invalidConfig && readOnly && s != nil {
		// A running node may be healthy despite an invalid configuration, and finding the node needs only the data dir.
		fmt.Fprintf(e.Err, "%[1]s: the configuration has an error; see: %[1]s config validate\n", e.Program.Name)
		err = nil
	}
	if err != nil {
		return FoundNodes{}, err
	}
	nodes, err := f.FindRunning(c, e, s.Config.Data.Dir)
	if err == nil && len(nodes) == 0 {
		err = exit.Errorf("start one with: holon run   (or name one with --data-dir, or its port, such as --admin 127.0.0.1:7948)",
			"no node runs in %s", s.Config.Data.Dir)
	}
	return FoundNodes{nodes, s.Config.Data.Dir}, err
}

// FindRunning returns the node that the user has named, or else all running nodes of the data dir. If no node is named and none runs, it
// returns no nodes and no error.
func (f *NodeFinder) FindRunning(c *cobra.Command, e program.CommandEnvironment, dataDir string) ([]admin.Client, error) {
	addr := f.AdminAddr
	if addr == "" && f.NodeName == "" {
		addr = program.Getenv(e.Env, settings.AdminVariable)
	}
	recorded, err := admin.LocalNodeClients(e.Program, dataDir)
	if err != nil {
		return nil, err
	}
	if e.HidePayloads { // A node returns payloads only to a client with its token.
		for i := range recorded {
			recorded[i].Token = ""
		}
	}
	if addr != "" {
		n, err := clientForAddress(c, e.Program, strings.TrimSuffix(strings.TrimPrefix(addr, "http://"), "/"), recorded)
		return []admin.Client{n}, err
	}
	candidates := slices.DeleteFunc(slices.Clone(recorded), func(n admin.Client) bool { return f.NodeName != "" && n.Name != f.NodeName })
	if nodes := admin.RespondingNodes(c.Context(), candidates); len(nodes) > 0 {
		return nodes, nil
	}
	if err := admin.CheckForHungNodes(candidates); err != nil || f.NodeName == "" {
		return nil, err
	}
	next := "holon run --name " + f.NodeName
	if names := NodeNames(admin.RespondingNodes(c.Context(), recorded)); len(names) > 0 {
		next = "choose a running node: --node " + strings.Join(names, ", --node ")
	}
	return nil, exit.Errorf(next, "no node %q runs in %s", f.NodeName, dataDir)
}

// Get finds a node, sends a GET request to its admin port, and decodes the response into reply. It returns the node.
func (f *NodeFinder) Get(c *cobra.Command, e program.CommandEnvironment, path string, reply any) (admin.Client, error) {
	n, err := f.Find(c, e, true)
	if err != nil {
		return n, err
	}
	return n, n.Get(c.Context(), path, reply)
}

// Poll sends a GET request to *node, for commands that refresh their output. If the request fails, Poll replaces *node with another
// running node of the data dir, and retries. It does not switch if the user chose the node with a flag.
func (f *NodeFinder) Poll(c *cobra.Command, e program.CommandEnvironment, node *admin.Client, path string, reply any) error {
	err := node.Get(c.Context(), path, reply)
	if err != nil && f.NodeName == "" && f.AdminAddr == "" {
		if other, findErr := f.Find(c, e, true); findErr == nil {
			*node = other
			return node.Get(c.Context(), path, reply)
		}
	}
	return err
}

// Post finds a node, and sends a command to a path of its admin port.
func (f *NodeFinder) Post(c *cobra.Command, e program.CommandEnvironment, path string, request, reply any) error {
	n, err := f.Find(c, e, f.AnyNode)
	if err != nil {
		return err
	}
	return n.Post(c.Context(), path, request, reply)
}

// FilterByModuleOrSubscriber returns the nodes that run one of f.Modules or deliver events to f.Subscriber. If no node matches, it returns all
// nodes.
//
// It fetches each node's status, because some subscribers are defined only in a node's configuration, which the command may not have.
func (f *NodeFinder) FilterByModuleOrSubscriber(ctx context.Context, nodes []admin.Client) []admin.Client {
	var out []admin.Client
	for _, n := range nodes {
		var status admin.NodeStatus
		if n.Get(ctx, "/status", &status) != nil {
			continue
		}
		// If a node could not list its pending events (EventsFault), assume that it delivers to the subscriber.
		delivers := f.Subscriber != "" && status.EventsFault != "" ||
			slices.ContainsFunc(status.Events, func(b admin.BacklogStatus) bool { return b.Subscriber == f.Subscriber })
		if delivers || slices.ContainsFunc(status.Modules, func(m admin.ModuleStatus) bool { return slices.Contains(f.Modules, m.Name) }) {
			out = append(out, n)
		}
	}
	if len(out) == 0 {
		return nodes
	}
	return out
}

// NodeNames returns the names of the nodes, in the same order.
func NodeNames(nodes []admin.Client) []string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	return names
}

// clientForAddress returns a client for the admin port at addr. It fetches the node's name from that port. If the data dir has an
// admin token for that name, the client gets the token.
func clientForAddress(c *cobra.Command, p program.Program, addr string, dataDirNodes []admin.Client) (admin.Client, error) {
	if err := configs.Address("admin", addr); err != nil {
		return admin.Client{}, exit.UsageError(c, err.Error())
	}
	n := admin.Client{Name: addr, AdminAddr: addr, UserAgent: admin.UserAgent(p)}
	var l admin.LivenessReply
	if err := n.Get(c.Context(), "/livez", &l); err != nil {
		if refused, ok := errors.AsType[*admin.ResponseError](err); ok && refused.Status == http.StatusNotFound {
			err = exit.Errorf("give the node's admin.addr, by default 127.0.0.1:7948", "%s is not the admin port of a node", addr)
		}
		return admin.Client{}, err
	}
	n.Name = l.Node
	for _, r := range dataDirNodes {
		if r.Name == l.Node {
			n.Token = r.Token
		}
	}
	return n, nil
}

// GetWithAdminToken sends a GET request that includes the node's admin token, which gives access to private data such as event payloads.
// The node must come from a [NodeFinder]. The finder has verified the node's name, so the token does not leak to another process.
func GetWithAdminToken(node admin.Client, c *cobra.Command, path string, out any) error {
	_, err := node.Do(c.Context(), admin.RequestTimeout, http.MethodGet, path, nil, out, node.Token)
	return err
}
