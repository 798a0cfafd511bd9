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
)

// NodeFinder are the flags by which a verb finds its node.
type NodeFinder struct {
	AdminAddr, NodeName string
	// AnyNode lets any node make the change: it asks the module, wherever that runs.
	AnyNode bool
	// Modules are the modules that the verb is about, where it is about some: of several nodes it is for one that runs any.
	Modules []string
	// Subscriber is the one that the verb is about: of several nodes it is for one whose logs have events for it.
	Subscriber string
}

// AddFlags adds --admin, --node and the flags of the settings. Of the settings, the help shows --config, --data-dir and those named in shown.
func (t *NodeFinder) AddFlags(c *cobra.Command, shown ...string) {
	c.Flags().StringVar(&t.AdminAddr, "admin", "", "host:port of a node's admin port ("+settings.AdminVariable+", default a node of the data dir)")
	c.Flags().StringVar(&t.NodeName, "node", "", "name of a node of the data dir, where several run")
	c.MarkFlagsMutuallyExclusive("admin", "node")
	AddSettingFlags(c, append(shown, "data-dir")...)
}

// Find returns the node to talk to: the one that is named, by a flag before the environment, else the only one that is
// alive. A looking verb takes any.
func (t *NodeFinder) Find(c *cobra.Command, e program.Environment, looking bool) (admin.Client, error) {
	all, err := t.FindAll(c, e, looking)
	if err != nil {
		return admin.Client{}, err
	}
	if len(all.Nodes) > 1 && (len(t.Modules) > 0 || t.Subscriber != "") {
		all.Nodes = t.FilterRelevant(c.Context(), all.Nodes)
	}
	if looking {
		return all.Nodes[0], nil
	}
	return all.Single()
}

// FoundNodes are the nodes that a command may talk to. There is at least one.
type FoundNodes struct {
	Nodes   []admin.Client
	DataDir string
}

func (all FoundNodes) Single() (admin.Client, error) {
	if len(all.Nodes) > 1 {
		return admin.Client{}, all.AmbiguousError()
	}
	return all.Nodes[0], nil
}

func (all FoundNodes) AmbiguousError() error {
	return exit.Errorf("choose one with --node NAME", "several nodes run in %s: %s", all.DataDir, strings.Join(NodeNames(all.Nodes), ", "))
}

// FindAll returns the node that is named, or else all that are alive.
func (t *NodeFinder) FindAll(c *cobra.Command, e program.Environment, looking bool) (FoundNodes, error) {
	s, err := settings.Load(c, e)
	if _, wrong := errors.AsType[*configs.Error](err); wrong && looking && s != nil {
		// What is wrong there is not what was asked about, and a node that runs may be well: its data dir is enough.
		fmt.Fprintf(e.Err, "%[1]s: the configuration has an error; see: %[1]s config validate\n", e.Program.Name)
		err = nil
	}
	if err != nil {
		return FoundNodes{}, err
	}
	nodes, err := t.FindRunning(c, e, s.Config.Data.Dir)
	if err == nil && len(nodes) == 0 {
		err = exit.Errorf("start one with: holon run   (or name one with --data-dir, or its port, such as --admin 127.0.0.1:7948)",
			"no node runs in %s", s.Config.Data.Dir)
	}
	return FoundNodes{nodes, s.Config.Data.Dir}, err
}

// FindRunning returns the node that the user has named, or else all running nodes of the data dir. If no node is named and none runs, it
// returns no nodes and no error.
func (t *NodeFinder) FindRunning(c *cobra.Command, e program.Environment, dataDir string) ([]admin.Client, error) {
	addr := t.AdminAddr
	if addr == "" && t.NodeName == "" {
		addr = program.Getenv(e.Env, settings.AdminVariable)
	}
	recorded, err := admin.RecordedNodes(e.Program, dataDir)
	if err != nil {
		return nil, err
	}
	if e.HidePayloads { // a node returns payloads only to a client with its token
		for i := range recorded {
			recorded[i].Token = ""
		}
	}
	if addr != "" {
		n, err := byAddress(c, e.Program, strings.TrimSuffix(strings.TrimPrefix(addr, "http://"), "/"), recorded)
		return []admin.Client{n}, err
	}
	candidates := slices.DeleteFunc(slices.Clone(recorded), func(n admin.Client) bool { return t.NodeName != "" && n.Name != t.NodeName })
	if nodes := admin.RespondingNodes(c.Context(), candidates); len(nodes) > 0 {
		return nodes, nil
	}
	if err := admin.UnresponsiveError(candidates); err != nil || t.NodeName == "" {
		return nil, err
	}
	next := "holon run --name " + t.NodeName
	if names := NodeNames(admin.RespondingNodes(c.Context(), recorded)); len(names) > 0 {
		next = "one that runs: --node " + strings.Join(names, ", --node ")
	}
	return nil, exit.Errorf(next, "no node %q runs in %s", t.NodeName, dataDir)
}

// Get finds a node and asks it for what it has at a path of its admin port.
func (t *NodeFinder) Get(c *cobra.Command, e program.Environment, path string, to any) (admin.Client, error) {
	n, err := t.Find(c, e, true)
	if err != nil {
		return n, err
	}
	return n, n.Get(c.Context(), path, to)
}

// Poll gets a path from the node again. If that fails and no flag names the node, it switches to another running node of the data dir.
func (t *NodeFinder) Poll(c *cobra.Command, e program.Environment, node *admin.Client, path string, reply any) error {
	err := node.Get(c.Context(), path, reply)
	if err != nil && t.NodeName == "" && t.AdminAddr == "" {
		if other, findErr := t.Find(c, e, true); findErr == nil {
			*node = other
			return node.Get(c.Context(), path, reply)
		}
	}
	return err
}

// Post finds the node and has it do something.
func (t *NodeFinder) Post(c *cobra.Command, e program.Environment, path string, order, reply any) error {
	n, err := t.Find(c, e, t.AnyNode)
	if err != nil {
		return err
	}
	return n.Post(c.Context(), path, order, reply)
}

// FilterRelevant are the nodes that run one of the modules or deliver to the subscriber, all of them where none says so. The nodes are asked
// because the command may not have their configuration, which names the outlets.
func (t *NodeFinder) FilterRelevant(ctx context.Context, nodes []admin.Client) []admin.Client {
	var out []admin.Client
	for _, n := range nodes {
		var now admin.NodeStatus
		if n.Get(ctx, "/status", &now) != nil {
			continue
		}
		// A node that cannot count its backlog may have the subscriber.
		delivers := t.Subscriber != "" && now.EventsFault != "" ||
			slices.ContainsFunc(now.Events, func(b admin.BacklogStatus) bool { return b.Subscriber == t.Subscriber })
		if delivers || slices.ContainsFunc(now.Modules, func(m admin.ModuleStatus) bool { return slices.Contains(t.Modules, m.Name) }) {
			out = append(out, n)
		}
	}
	if len(out) == 0 {
		return nodes
	}
	return out
}

func NodeNames(nodes []admin.Client) []string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	return names
}

// byAddress takes the node at an address; its name tells whether its token lies here.
func byAddress(c *cobra.Command, p program.Program, addr string, recorded []admin.Client) (admin.Client, error) {
	if err := configs.Address("admin", addr); err != nil {
		return admin.Client{}, exit.UsageError(c, err.Error())
	}
	n := admin.Client{Name: addr, AdminAddr: addr, UserAgent: admin.UserAgent(p)}
	var l admin.LivenessReply
	if err := n.Get(c.Context(), "/livez", &l); err != nil {
		return admin.Client{}, err
	}
	n.Name = l.Node
	for _, r := range recorded {
		if r.Name == l.Node {
			n.Token = r.Token
		}
	}
	return n, nil
}

// GetWithToken asks the node as look does, and shows it the token: find has heard from it who it is.
func GetWithToken(t admin.Client, c *cobra.Command, path string, out any) error {
	_, err := t.Do(c.Context(), admin.RequestTimeout, http.MethodGet, path, nil, out, t.Token)
	return err
}
