package data

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage/steps"
	"holon/transport/runtime/tenancy"
)

// flowsCommand holds the flags of the subcommands of "holon flows".
type flowsCommand struct {
	env          program.CommandEnvironment
	finder       cmdutil.NodeFinder
	output       terminal.OutputFormat
	flow, status string
	owner        admin.Owner
	limit        int
	allParked    bool
	isForced     bool
}

const (
	flowsShowHelp = `Show a run's steps, attempts and errors, its input and result, and each step's arguments and result.

The values need the node's admin token. Secrets in them are masked, and a value over 16 KiB is left out.`
	flowsRestartHelp = `Start an undone or dropped run again, with the same input.

The new run replaces the old one, and has new idempotency keys. So it repeats every effect that was not undone,
such as the payment of a dropped run.`
	flowsParkHelp = `Keep a waiting run from any further attempt, until you resume, cancel or drop it.

Use it for a run that keeps failing in a step that cannot be undone, as during an outage. Once the run is parked,
find out whether that step has had its effect. If not, you can cancel the run.`
	flowsForceHelp = `

With --force, the running code takes over a run that it does not fit. Recorded steps are matched by name, and do not
run again. Those that the code does not ask for get the status skipped, and are not undone. So a cancellation parks
a run with such steps: settle them by hand, and cancel it again.
With --force, --parked also covers the runs that wait for another release.`
)

func newFlowsCommand(e program.CommandEnvironment) *cobra.Command {
	f := &flowsCommand{env: e}
	list := &cobra.Command{Use: "ls", Short: "list the runs of all nodes, with each node's parked runs first", RunE: f.list}
	list.Flags().StringVar(&f.flow, "flow", "", "only the runs of this flow")
	list.Flags().StringVar(&f.status, "status", "", "only runs that are parked, undoing, running, waiting, undone, dropped or done; or failing, for those that retry a step")
	list.Flags().Var(&filterFlag{value: &f.owner.Tenant}, "tenant", "only the runs of the tenant with this ID")
	cmdutil.HideTenantFlags(list, e.Program)
	list.Flags().IntVar(&f.limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of runs from each node, up to %d", admin.MaxRows))
	show := &cobra.Command{Use: "show FLOW KEY", Short: "show a run's steps, errors, input and results", Long: flowsShowHelp, RunE: f.show}
	resume := &cobra.Command{
		Use: "resume FLOW [KEY]", Short: "let a run that is parked, or waits for a retry, try again now", RunE: f.change,
		Long: "Let a run that is parked, or waits for a retry, try again now." + flowsForceHelp,
	}
	cancel := &cobra.Command{
		Use: "cancel FLOW [KEY]", Short: "stop a run, and undo its steps", RunE: f.change,
		Long: "Stop a run, and undo its steps." + flowsForceHelp,
	}
	park := &cobra.Command{Use: "park FLOW KEY", Short: "keep a waiting run from any further attempt", Long: flowsParkHelp, RunE: f.change}
	drop := &cobra.Command{Use: "drop FLOW [KEY]", Short: "end a run as it is, with no further step or undo", RunE: f.change}
	restart := &cobra.Command{Use: "restart FLOW KEY", Short: "start an undone or dropped run again", Long: flowsRestartHelp, RunE: f.change}
	for _, c := range []*cobra.Command{resume, cancel, drop} {
		c.Flags().BoolVar(&f.allParked, "parked", false, "all parked runs of the flow, instead of KEY")
	}
	for _, c := range []*cobra.Command{resume, cancel} {
		c.Flags().BoolVar(&f.isForced, "force", false, "let the running code take over a run that it does not fit")
	}
	for _, c := range []*cobra.Command{show, resume, cancel, park, drop, restart} {
		addOwnerFlags(&f.owner, c, e.Program, "run")
	}
	all := []*cobra.Command{list, show, resume, cancel, park, drop, restart}
	for _, c := range all {
		c.Args = cmdutil.ArgsFromUsage
		f.finder.AddFlags(cmdutil.WithVerbatimOutput(e, c))
		f.output.AddFlag(c)
	}
	return cmdutil.CommandGroup(&cobra.Command{Use: "flows", Short: "list the runs of flows; resume, cancel, park, drop or restart them"}, all...)
}

// askNodesForRuns returns the responses of the nodes that have runs, and warns of the nodes that have not answered. It fails if only those
// can have runs, or if the request must name a tenant.
func askNodesForRuns[T any](
	c *cobra.Command, f *flowsCommand, hasRuns func(T) bool, send func(admin.Client, string, *T) error,
) ([]cmdutil.NodeResponse[T], error) {
	responses, err := cmdutil.SendToAllNodes(c, f.env, &f.finder, send)
	if err != nil {
		return nil, err
	}
	var answered []cmdutil.NodeResponse[T]
	var missing []cmdutil.MissingNode
	for _, r := range responses {
		switch {
		case r.Err == nil:
			answered = append(answered, r)
		case hasErrorCode(r.Err, admin.CodeTenantNeeded):
			return nil, r.Err
		default:
			missing = append(missing, r.AsMissingNode())
		}
	}
	if len(answered) == 0 {
		return nil, responses[0].Err
	}
	cmdutil.WriteMissingNodes(c.ErrOrStderr(), missing)
	answered = slices.DeleteFunc(answered, func(r cmdutil.NodeResponse[T]) bool { return !hasRuns(r.Reply) })
	if len(answered) == 0 && cmdutil.LacksResponse(responses) {
		return nil, cmdutil.NoResponseError("runs", "")
	}
	return answered, nil
}

// findRuns asks all nodes, and returns each run once, although replicas share their runs.
func (f *flowsCommand) findRuns(c *cobra.Command) ([]steps.State, error) {
	query := url.Values{"flow": {f.flow}, "status": {f.status}, "limit": {strconv.Itoa(f.limit)}}
	hasRuns := func(l admin.FlowRunList) bool { return len(l.Items) > 0 }
	responses, err := askNodesForRuns(c, f, hasRuns, func(n admin.Client, prefix string, l *admin.FlowRunList) error {
		return n.Get(c.Context(), prefix+"/flows?"+queryWithTenant(query, f.owner.Tenant), l)
	})
	runs := []steps.State{}
	for _, r := range responses {
		if r.Reply.HasMore {
			fmt.Fprintf(c.ErrOrStderr(), "node %s has more runs than these: use --flow, --status or a higher --limit\n", r.Node)
		}
		runs = append(runs, slices.DeleteFunc(r.Reply.Items, func(a steps.State) bool {
			return slices.ContainsFunc(runs, func(b steps.State) bool { return a.Key == b.Key && a.Tenant == b.Tenant && a.Flow == b.Flow })
		})...)
	}
	return runs, err
}

func (f *flowsCommand) list(c *cobra.Command, _ []string) error {
	runs, err := f.findRuns(c)
	if err != nil {
		return err
	}
	table := cmdutil.NewTenantTable("KEY", "FLOW", "KEY", "STATUS", "SINCE", "WHY")
	for _, r := range runs {
		table.Row(r.Tenant, r.Flow, r.Key, string(r.Status), cmdutil.TimeOrDash(r.Since), terminal.TruncateForCell(cmp.Or(r.Problem, waitingStepError(r), r.Error)))
	}
	return f.print(c, runs, cmp.Or(cmdutil.TextIf(len(runs) == 0, "no runs found in the modules that are running"), strings.Join(table.Table().Lines(), "\n")))
}

// waitingStepError returns the step that waits for a retry or for the end of an outage, with its last error. It is "" if there is none.
func waitingStepError(r steps.State) string {
	if r.Status == steps.Dropped { // its steps keep the status that they had
		return ""
	}
	for _, s := range r.Steps {
		isUnfinished := s.Status == steps.Waiting || s.Status == steps.Running
		if isUnfinished && s.Error != "" {
			return s.String() + ": " + s.Error
		}
	}
	return ""
}

func (f *flowsCommand) show(c *cobra.Command, args []string) error {
	flow := args[0]
	key := args[1]
	notFound := exit.Errorf("holon flows ls lists the runs", "found no run %q of the flow %q%s in the modules that are running", key, flow,
		cmdutil.OfTenant(f.owner.Tenant))
	if slices.Contains(args, "") { // an empty argument matches all runs
		return notFound
	}
	query := queryWithTenant(url.Values{"flow": {flow}, "key": {key}}, f.owner.Tenant)
	hasRun := func(run admin.FlowRun) bool { return run.Flow != "" }
	responses, err := askNodesForRuns(c, f, hasRun, func(n admin.Client, prefix string, run *admin.FlowRun) error {
		return readRun(c, n, prefix, query, f.owner.NoTenant, run)
	})
	if err != nil {
		return err
	}
	if len(responses) == 0 {
		return notFound
	}
	run := responses[0].Reply
	for _, r := range responses {
		if r.Reply.ValuesWithheld == "" { // a node shows values only for its own token
			run = r.Reply
		}
	}
	return f.print(c, run, strings.Join(runLines(run), "\n"))
}

func (f *flowsCommand) change(c *cobra.Command, args []string) error {
	req := admin.FlowChangeRequest{Flow: args[0], Owner: f.owner, All: f.allParked}
	if len(args) > 1 {
		req.Key = tenancy.AsListed(args[1]) // JSON cannot hold every key
	}
	if req.Key == "" && c.Flags().Lookup("parked") == nil {
		return exit.UsageError(c, "give the KEY of a run")
	}
	if hasKey := req.Key != ""; hasKey == req.All {
		return exit.UsageError(c, "give either the KEY of a run, or --parked")
	}
	if req.All && req.NoTenant {
		return exit.UsageError(c, "--no-tenant is for the KEY of one run, not for --parked")
	}
	module, _, _ := strings.Cut(req.Flow, ".")
	f.finder.Modules = []string{module}
	f.finder.AnyNode = true // replicas share their runs
	path := "/flows/" + c.Name() + cmdutil.TextIf(f.isForced, admin.FlowForceSuffix)
	n, err := f.finder.Find(c, f.env, f.finder.AnyNode)
	if err != nil {
		return err
	}
	var reply admin.FlowChangeReply
	if err := n.Post(c.Context(), path, req, &reply); err != nil {
		return err
	}
	err = f.print(c, reply, fmt.Sprintf("%s: changed %s of %s", c.Name(), terminal.Plural(reply.Changed, "run", "runs"), req.Flow))
	if reply.Error != "" {
		tenantFlag := cmdutil.TextIf(req.Tenant != "", " --tenant "+terminal.ShellQuote(req.Tenant))
		return exit.Errorf("holon flows ls --status parked"+tenantFlag+" lists the rest", "cannot %s all parked runs: %s", c.Name(), reply.Error)
	}
	return err
}

// print writes value as JSON if the user has asked for that, and otherwise text.
func (f *flowsCommand) print(c *cobra.Command, value any, text string) error {
	if f.output == "json" {
		return terminal.PrintJSON(c, value)
	}
	_, err := fmt.Fprintln(c.OutOrStdout(), text)
	return err
}
