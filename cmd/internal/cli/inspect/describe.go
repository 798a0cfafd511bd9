package inspect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/http/httpapi"
)

// moduleDescription is one module in the output of `holon describe -o json`.
type moduleDescription struct {
	Name  string `json:"name"`
	About string `json:"about"`
	Major int    `json:"major"`
	// Version is set only for a module that is an http.Handler and declares a version.
	Version string `json:"version,omitempty"`
	Placed  bool   `json:"placed"`
	// SharedCommits is true if the module declares modules.SharedCommits.
	SharedCommits bool `json:"shared_commits,omitempty"`
	// Tenant names the context value that is the module's tenant. SharedByTenants is true if the program has one, and the module is exempt.
	Tenant          string `json:"tenant,omitempty"`
	SharedByTenants bool   `json:"shared_by_tenants,omitempty"`
	// Status is the module's status on the running node. It is nil if no node runs, or if the node does not run the module.
	Status  *admin.ModuleStatus       `json:"now,omitempty"`
	Needs   []string                  `json:"needs"`
	Methods []admin.MethodDescription `json:"methods"`
	Routes  []admin.RouteDescription  `json:"routes"`
	// Topics lists the topics that the module publishes, and Subscribers lists its subscriptions.
	Topics      []admin.TopicDescription `json:"topics"`
	Subscribers []subscriberDescription  `json:"subscribers"`
	// Watches lists the topics that the module receives live, without storage, on every node that runs it. SurfaceWatches lists the
	// topics that the module's HTTP routes receive in that way on every gateway.
	Watches        []string `json:"watches,omitempty"`
	SurfaceWatches []string `json:"surface_watches,omitempty"`
	// Brokers lists the module's connections to external brokers and webhooks. BrokerKinds lists the kinds of broker that the program
	// supports, but only for a module with a topic that may use a broker.
	admin.Brokers
	BrokerKinds []string `json:"broker_kinds,omitempty"`
}

type subscriberDescription struct {
	Name       string   `json:"name"`
	Topics     []string `json:"topics"`
	Replayable bool     `json:"replayable"`
}

func newDescribeCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var wholeCluster bool
	c := &cobra.Command{
		Use: "describe", Short: "show one node in full: its health, problems, modules, routes and events",
		Long: "describe shows a running node and its modules: their health and problems, dependencies, methods, routes and events. If no node runs in " +
			"the data dir, it shows what this binary would run with the given settings, and starts nothing. With --cluster, it shows a summary of " +
			"every node, as each node reports it.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if wholeCluster {
				return describeCluster(c, e, &finder, output)
			}
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			nodeStatus, err := fetchNodeStatus(c, e, &finder, s.Config.Data.Dir)
			if err != nil {
				return err
			}
			if nodeStatus != nil {
				s.Placed, _ = partitionModulesByBinary(nodeStatus, e.Program)
			} else {
				s = cmdutil.SettingsWithMovedModules(c, s)
			}
			api, err := node.InspectAPI(s)
			if err != nil {
				return err
			}
			list := describeModules(s, api, nodeStatus)
			if output == "json" {
				return terminal.PrintJSON(c, list)
			}
			if err := writeNodeDetails(c.OutOrStdout(), e.Program, nodeStatus, s.Config.Data.Dir, time.Now()); err != nil {
				return err
			}
			return writeModuleDescriptions(c.OutOrStdout(), list)
		},
	}
	// Here --cluster is a boolean, and replaces the usual flag --cluster, which sets the cluster's name. `holon describe` does not
	// need that name.
	c.Flags().BoolVar(&wholeCluster, "cluster", false, "show a summary of every node of the cluster")
	finder.AddFlags(c, "modules")
	output.AddFlag(c)
	return c
}

// describeModules describes all modules of the program, sorted by name. api is nil if the node runs no gateway, and then no routes are
// listed. nodeStatus is nil if no node runs.
func describeModules(s *settings.Settings, api *httpapi.API, nodeStatus *admin.NodeStatus) []moduleDescription {
	var list []moduleDescription
	declared := kernel.Declare(s.Program.Modules)
	tenant := s.Program.Tenant()
	for _, m := range s.Placement().All {
		d := moduleDescription{
			Name: m.Name, About: m.About, Major: m.Contract.Major, Placed: slices.Contains(s.Placed, m.Name),
			Needs: append([]string{}, m.Needs...), Methods: admin.DescribeMethods(m), Routes: admin.DescribeRoutes(m, api),
			Subscribers: describeSubscribers(m), Status: FindModuleStatus(nodeStatus, m.Name), Brokers: moduleBrokers(m.Name, s, nodeStatus),
		}
		d.SharedCommits = declared.SharesCommits(m.Name)
		if d.Status != nil && d.Status.Store != nil { // the node may run another release than this binary
			d.SharedCommits = d.Status.Store.SharedCommits
		}
		d.SharedByTenants = tenant != "" && m.Tenants.IsShared
		d.Tenant = cmdutil.TextIf(!d.SharedByTenants, string(tenant))
		d.Topics = admin.DescribeTopics(m, s.Program, d.Outlets)
		if len(m.Public)+len(m.Inbound) > 0 {
			d.BrokerKinds = brokerKinds(s.Program)
		}
		d.Watches, d.SurfaceWatches = cmdutil.WatchedTopics(m)
		if m.HTTP != nil {
			d.Version = m.HTTP.Version
		}
		list = append(list, d)
	}
	slices.SortFunc(list, func(x, y moduleDescription) int { return strings.Compare(x.Name, y.Name) })
	return list
}

// formatCallers lists who may call a method.
func formatCallers(m admin.MethodDescription) string {
	return cmp.Or(strings.Join(m.Callers, ", "), "nobody") + cmdutil.TextIf(len(m.Allowed) > 0, "; allowed to "+strings.Join(m.Allowed, ", ")) +
		cmdutil.TextIf(len(m.Granted) > 0, "; granted to "+strings.Join(m.Granted, ", "))
}

// moduleBrokers returns a module's connections to external brokers and webhooks. It takes them from the node's status if the node runs
// the module, and otherwise from the settings.
func moduleBrokers(module string, s *settings.Settings, nodeStatus *admin.NodeStatus) admin.Brokers {
	if FindModuleStatus(nodeStatus, module) == nil {
		return admin.ConfiguredBrokers(s.Placement(), []string{module})
	}
	return admin.Brokers{
		Outlets: slices.DeleteFunc(slices.Clone(nodeStatus.Outlets), func(o admin.OutletStatus) bool { return o.Module != module }),
		Inlets:  slices.DeleteFunc(slices.Clone(nodeStatus.Inlets), func(in admin.InletStatus) bool { return in.Module != module }),
	}
}

func brokerKinds(p program.Program) (names []string) {
	for _, k := range p.Brokers {
		names = append(names, k.Name)
	}
	slices.Sort(names)
	return names
}

func describeSubscribers(m kernel.Module) []subscriberDescription {
	out := []subscriberDescription{}
	for _, s := range m.Subscribers {
		out = append(out, subscriberDescription{Name: s.Name, Topics: cmdutil.TopicNames(s.Topics), Replayable: s.Replayable})
	}
	slices.SortFunc(out, func(x, y subscriberDescription) int { return strings.Compare(x.Name, y.Name) })
	return out
}

// writeModuleDescriptions prints a block of text for each module.
func writeModuleDescriptions(w io.Writer, list []moduleDescription) error {
	for _, d := range list {
		here := cmdutil.TextIf(!d.Placed, "  (not placed)")
		version := cmp.Or(d.Version, strconv.Itoa(d.Major))
		fmt.Fprintf(w, "%s v%s%s%s\n  %s\n", d.Name, version, here, formatModuleStatus(d.Status), d.About)
		if d.Status != nil {
			for _, why := range d.Status.Problems {
				fmt.Fprintf(w, "  !! %s\n", terminal.Printable(why))
			}
			for _, undone := range d.Status.UndoneRuns {
				fmt.Fprintf(w, "  since its start, %s\n", terminal.Printable(undone))
			}
		}
		if d.Status != nil && d.Status.Store != nil {
			for _, problem := range d.Status.Store.Problems {
				fmt.Fprintf(w, "  warning: %s\n", terminal.Printable(problem))
			}
		}
		if len(d.Needs) > 0 {
			fmt.Fprintf(w, "  needs %s\n", strings.Join(d.Needs, ", "))
		}
		if d.SharedCommits {
			fmt.Fprintln(w, "  handlers and ExecOne writes share transactions (modules.SharedCommits)")
		}
		if d.Tenant != "" {
			fmt.Fprintf(w, "  keeps tenants apart by the context value %s (modules.Tenant)\n", d.Tenant)
		} else if d.SharedByTenants {
			fmt.Fprintln(w, "  is shared by all tenants (modules.SharedByTenants)")
		}
		var table strings.Builder
		t := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
		for _, m := range d.Methods {
			fmt.Fprintf(t, "  method\t%s\tfor %s\t%s\n", m.Name, formatCallers(m), cmdutil.TextIf(m.Idempotent, "idempotent"))
		}
		for _, r := range d.Routes {
			fmt.Fprintf(t, "  route\t%s %s\t%s\t%s\n", r.Method, r.Path, formatAccess(r), cmdutil.TextIf(r.IdempotencyKey, "Idempotency-Key"))
		}
		for _, topic := range d.Topics {
			fmt.Fprintf(t, "  topic\t%s\tschema %d\t%s%s%s\n", topic.Name, topic.Schema, formatTopicReceivers(topic), cmdutil.TextIf(topic.Public, "  (public)"), cmdutil.TextIf(topic.Inbound, "  (inbound)"))
		}
		for _, s := range d.Subscribers {
			replay := cmp.Or(cmdutil.TextIf(s.Replayable, "replayable"), "no replay")
			fmt.Fprintf(t, "  listens\t%s\t%s\tto %s\n", s.Name, replay, strings.Join(s.Topics, ", "))
		}
		for _, topic := range d.Watches {
			fmt.Fprintf(t, "  watches\t%s\ton every instance\t\n", topic)
		}
		for _, topic := range d.SurfaceWatches {
			fmt.Fprintf(t, "  watches\t%s\ton every gateway\t\n", topic)
		}
		writeBrokerConnections(t, d)
		if d.Status != nil {
			writeSchedulesAndTimers(t, d.Status)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		for line := range strings.Lines(table.String()) {
			fmt.Fprintln(w, strings.TrimRight(line, " \n"))
		}
		fmt.Fprintln(w)
	}
	return nil
}

// writeBrokerConnections prints a module's connections to external brokers and webhooks, and the kinds of broker that the program supports.
func writeBrokerConnections(w io.Writer, d moduleDescription) {
	for _, o := range d.Outlets {
		fmt.Fprintf(w, "  outlet\t%s\t%s\tto %s\n", o.Name, o.Kind, terminal.Printable(o.To))
	}
	for _, in := range d.Inlets {
		fmt.Fprintf(w, "  inlet\t%s\t%s\tfrom %s into %s%s\n",
			in.Name, in.Kind, terminal.Printable(in.From), strings.Join(in.Topics, ", "), cmdutil.TextIf(in.State != "", ", "+in.State))
	}
	if len(d.BrokerKinds) > 0 {
		fmt.Fprintf(w, "  brokers\t%s\n", strings.Join(d.BrokerKinds, ", "))
	}
}

// writeSchedulesAndTimers prints a module's cron schedules, and the number of events that it has stored to publish later.
func writeSchedulesAndTimers(w io.Writer, m *admin.ModuleStatus) {
	for _, s := range m.Schedules {
		last := "never ran"
		if !s.Began.IsZero() {
			last = fmt.Sprintf("last %s: %s", cmdutil.TimeOrDash(s.Began), cmdutil.FormatScheduleOutcome(s))
		}
		fmt.Fprintf(w, "  schedule\t%s\t%s\tnext %s, %s\n", s.Name, strings.TrimSpace(s.Cron+" "+s.Zone), cmdutil.TimeOrDash(s.Next), terminal.Printable(last))
	}
	if l := m.Timers; l != nil {
		count := terminal.Plural(l.Waiting, "event", "events") + cmdutil.TextIf(l.Waiting == delivery.MaxTimersCounted, " or more")
		fmt.Fprintf(w, "  later\t%s\t\tnext %s\n", count, cmdutil.TimeOrDash(l.Next))
	}
}

// formatAccess says who may use a route.
func formatAccess(r admin.RouteDescription) string { return r.Tenant.AddTo(formatSignIn(r)) }

func formatSignIn(r admin.RouteDescription) string {
	switch {
	case r.Public && r.SignInOptional:
		return "sign-in optional"
	case r.Public:
		return "public"
	case len(r.Roles) > 0:
		return "role " + strings.Join(r.Roles, " or ")
	default:
		return "signed in"
	}
}

// formatTopicReceivers says who gets the events of a topic.
func formatTopicReceivers(t admin.TopicDescription) string {
	var parts []string
	if len(t.Subscribers) > 0 {
		parts = append(parts, "to "+strings.Join(t.Subscribers, ", "))
	}
	if len(t.Watchers) > 0 {
		parts = append(parts, "watched by "+strings.Join(t.Watchers, ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "to nobody")
}
