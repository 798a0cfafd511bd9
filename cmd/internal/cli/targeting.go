package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
)

// targeting are the flags by which a verb finds its node.
type targeting struct {
	admin, node string
	// any lets any node make the change: it asks the module, wherever that runs.
	any bool
	// running are the modules that the verb is about, where it is about some: of several nodes it is for one that runs any.
	running []string
	// subscriber is the one that the verb is about: of several nodes it is for one whose logs have events for it.
	subscriber string
}

// addFlags adds them alone, addTo with those that say where the data is.
func (t *targeting) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&t.admin, "admin", "", "host:port of a node's admin port ("+settings.AdminVariable+", default a node of the data dir)")
	c.Flags().StringVar(&t.node, "node", "", "name of a node of the data dir, where several run")
	c.MarkFlagsMutuallyExclusive("admin", "node")
}

func (t *targeting) addTo(c *cobra.Command) {
	t.addFlags(c)
	configs.AddFlags(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) {
		f.Hidden = f.Hidden || !slices.Contains([]string{"admin", "node", "config", "data-dir"}, f.Name)
	})
}

// find returns the node to talk to: the one that is named, by a flag before the environment, else the only one that is
// alive. A looking verb takes any.
func (t *targeting) find(c *cobra.Command, e program.Environment, looking bool) (admin.Target, error) {
	all, err := t.findAll(c, e, looking)
	if err != nil {
		return admin.Target{}, err
	}
	if len(all.nodes) > 1 && (len(t.running) > 0 || t.subscriber != "") {
		all.nodes = t.concerned(c.Context(), all.nodes)
	}
	if looking {
		return all.nodes[0], nil
	}
	return all.only()
}

// foundNodes are the nodes that a command may talk to. There is at least one.
type foundNodes struct {
	nodes   []admin.Target
	dataDir string
}

func (all foundNodes) only() (admin.Target, error) {
	if len(all.nodes) > 1 {
		return admin.Target{}, all.several()
	}
	return all.nodes[0], nil
}

func (all foundNodes) several() error {
	return exit.Errorf("choose one with --node NAME", "several nodes run in %s: %s", all.dataDir, strings.Join(namesOf(all.nodes), ", "))
}

// findAll returns the node that is named, or else all that are alive.
func (t *targeting) findAll(c *cobra.Command, e program.Environment, looking bool) (foundNodes, error) {
	s, err := settings.LoadSettings(c, e)
	if _, wrong := errors.AsType[*configs.Error](err); wrong && looking && s != nil {
		// What is wrong there is not what was asked about, and a node that runs may be well: its data dir is enough.
		fmt.Fprintf(e.Err, "%[1]s: the configuration has an error; see: %[1]s config validate\n", e.Program.Name)
		err = nil
	}
	if err != nil {
		return foundNodes{}, err
	}
	nodes, err := t.found(c, e, s)
	if e.Withhold {
		for i := range nodes {
			nodes[i].Token = ""
		}
	}
	return foundNodes{nodes, s.Config.Data.Dir}, err
}

func (t *targeting) found(c *cobra.Command, e program.Environment, s *settings.Settings) ([]admin.Target, error) {
	addr := t.admin
	if addr == "" && t.node == "" {
		addr = program.Lookup(e.Env, settings.AdminVariable)
	}
	recorded, err := admin.RecordedNodes(e.Program, s.Config.Data.Dir)
	if err != nil {
		return nil, err
	}
	if addr != "" {
		n, err := byAddress(c, e.Program, strings.TrimSuffix(strings.TrimPrefix(addr, "http://"), "/"), recorded)
		return []admin.Target{n}, err
	}
	if t.node != "" {
		recorded = slices.DeleteFunc(recorded, func(n admin.Target) bool { return n.Name != t.node })
	}
	nodes := admin.Alive(c.Context(), recorded)
	switch {
	case len(nodes) == 0 && admin.Hanging(recorded) != nil:
		return nil, admin.Hanging(recorded)
	case len(nodes) == 0 && t.node != "":
		others, err := admin.RecordedNodes(e.Program, s.Config.Data.Dir)
		if err != nil {
			return nil, err
		}
		next := "holon run --name " + t.node
		if names := namesOf(admin.Alive(c.Context(), others)); len(names) > 0 {
			next = "one that runs: --node " + strings.Join(names, ", --node ")
		}
		return nil, exit.Errorf(next, "no node %q runs in %s", t.node, s.Config.Data.Dir)
	case len(nodes) == 0:
		return nil, exit.Errorf("start one with: holon run   (or name one with --data-dir, or its port, such as --admin 127.0.0.1:7948)",
			"no node runs in %s", s.Config.Data.Dir)
	}
	return nodes, nil
}

// look finds a node and asks it for what it has at a path of its admin port.
func (t *targeting) look(c *cobra.Command, e program.Environment, path string, to any) (admin.Target, error) {
	n, err := t.find(c, e, true)
	if err != nil {
		return n, err
	}
	return n, n.Look(c.Context(), path, to)
}

// change finds the node and has it do something.
func (t *targeting) change(c *cobra.Command, e program.Environment, path string, order, reply any) error {
	n, err := t.find(c, e, t.any)
	if err != nil {
		return err
	}
	return n.Change(c.Context(), path, order, reply)
}

// concerned are the nodes that run one of the modules or deliver to the subscriber, all of them where none says so. The nodes are asked
// because the command may not have their configuration, which names the outlets.
func (t *targeting) concerned(ctx context.Context, nodes []admin.Target) []admin.Target {
	var out []admin.Target
	for _, n := range nodes {
		var now admin.NodeStatus
		if n.Look(ctx, "/status", &now) != nil {
			continue
		}
		// A node that cannot count its backlog may have the subscriber.
		delivers := t.subscriber != "" && now.EventsFault != "" ||
			slices.ContainsFunc(now.Events, func(b admin.BacklogStatus) bool { return b.Subscriber == t.subscriber })
		if delivers || slices.ContainsFunc(now.Modules, func(m admin.ModuleStatus) bool { return slices.Contains(t.running, m.Name) }) {
			out = append(out, n)
		}
	}
	if len(out) == 0 {
		return nodes
	}
	return out
}

func namesOf(nodes []admin.Target) []string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	return names
}

// byAddress takes the node at an address; its name tells whether its token lies here.
func byAddress(c *cobra.Command, p program.Program, addr string, recorded []admin.Target) (admin.Target, error) {
	if err := configs.Address("admin", addr); err != nil {
		return admin.Target{}, exit.Misuse(c, err.Error())
	}
	n := admin.Target{Name: addr, Admin: addr, Agent: admin.Agent(p)}
	var l admin.Livez
	if err := n.Look(c.Context(), "/livez", &l); err != nil {
		return admin.Target{}, err
	}
	n.Name = l.Node
	for _, r := range recorded {
		if r.Name == l.Node {
			n.Token = r.Token
		}
	}
	return n, nil
}
