package inspect

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// moduleInstancesList is the output of `holon services -o json`.
type moduleInstancesList struct {
	ServedBy string            `json:"asked"`
	Services []moduleInstances `json:"services"`
}

// moduleInstances is a module with the nodes that run it. Instances is empty if no node runs the module.
type moduleInstances struct {
	Name      string           `json:"name"`
	Instances []moduleInstance `json:"instances"`
}

type moduleInstance struct {
	Node    string `json:"node"`
	Boot    string `json:"boot"`
	Address string `json:"address"`
	Major   int    `json:"major"`
	State   string `json:"state"`
	// Place is "local" for the node that reported the list, and "remote" for the others.
	Place string `json:"place"`
}

func newServicesCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "services", Short: "list the modules: on which nodes each one runs",
		Long: "services lists the nodes on which each module runs, as one running node sees them. To see which of them gets a request, use: holon " +
			"explain METHOD PATH",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.MemberList
			if _, err := finder.Get(c, e, "/members", &l); err != nil {
				return err
			}
			s := groupByModule(l, e.Program.ModuleNames())
			if output == "json" {
				return terminal.PrintJSON(c, s)
			}
			return s.writeTo(c.OutOrStdout())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// groupByModule turns a list of nodes into a sorted list of modules, each with the nodes that run it. Modules in programModules are
// listed even if no node runs them.
func groupByModule(l admin.MemberList, programModules []string) moduleInstancesList {
	found := make(map[string][]moduleInstance)
	for _, name := range programModules {
		found[name] = []moduleInstance{}
	}
	for _, m := range l.Nodes {
		for _, module := range m.Modules {
			in := moduleInstance{Node: m.Node, Boot: m.Boot, Address: m.Address, Major: module.Major, State: module.State, Place: "remote"}
			if in.Node == l.ServedBy {
				in.Place = "local"
			}
			// If a node is not ready, its state overrides the states of its modules.
			if m.State != "ready" {
				in.State = m.State
			}
			found[module.Name] = append(found[module.Name], in)
		}
	}
	out := moduleInstancesList{ServedBy: l.ServedBy, Services: []moduleInstances{}}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		out.Services = append(out.Services, moduleInstances{name, found[name]})
	}
	return out
}

func (s moduleInstancesList) writeTo(w io.Writer) error {
	fmt.Fprintf(w, "as node %s sees it\n\n", s.ServedBy)
	t := terminal.NewTable("SERVICE", "MAJOR", "NODE", "PLACE", "ADDRESS", "STATE")
	for _, service := range s.Services {
		if len(service.Instances) == 0 {
			t.Row(service.Name, terminal.Dash, "nobody", terminal.Dash, terminal.Dash, terminal.Dash)
		}
		for _, in := range service.Instances {
			t.Row(service.Name, strconv.Itoa(in.Major), in.Node, in.Place, in.Address, in.State)
		}
	}
	return t.Print(w)
}
