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
)

// flowsCommand holds the flags of the subcommands of "holon flows".
type flowsCommand struct {
	env          program.CommandEnvironment
	finder       cmdutil.NodeFinder
	output       terminal.OutputFormat
	flow, status string
	limit        int
	allParked    bool
}

func newFlowsCommand(e program.CommandEnvironment) *cobra.Command {
	f := &flowsCommand{env: e}
	list := &cobra.Command{Use: "ls", Short: "list the runs of all nodes, with each node's parked runs first", RunE: f.list}
	list.Flags().StringVar(&f.flow, "flow", "", "only the runs of this flow")
	list.Flags().StringVar(&f.status, "status", "", "only runs that are parked, undoing, running, waiting, undone, dropped or done")
	list.Flags().IntVar(&f.limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of runs from each node, up to %d", admin.MaxRows))
	show := &cobra.Command{Use: "show FLOW KEY", Short: "show a run's steps, attempts and errors", RunE: f.show}
	changes := []*cobra.Command{
		{Use: "resume FLOW [KEY]", Short: "let a run that is parked, or waits for a retry, try again now", RunE: f.change},
		{Use: "cancel FLOW [KEY]", Short: "stop a run, and undo its steps", RunE: f.change},
		{Use: "drop FLOW [KEY]", Short: "end a run as it is, with no further step or undo", RunE: f.change},
	}
	for _, c := range changes {
		c.Flags().BoolVar(&f.allParked, "parked", false, "all parked runs of the flow, instead of KEY")
	}
	all := append([]*cobra.Command{list, show}, changes...)
	for _, c := range all {
		c.Args = cmdutil.ArgsFromUsage
		f.finder.AddFlags(cmdutil.WithVerbatimOutput(e, c))
		f.output.AddFlag(c)
	}
	return cmdutil.CommandGroup(&cobra.Command{Use: "flows", Short: "list the runs of flows; resume, cancel or drop them"}, all...)
}

// findRuns asks all nodes, and returns each run once, although replicas share their runs. It fails only if no node lists its runs.
func (f *flowsCommand) findRuns(c *cobra.Command, flow, key string) ([]steps.State, error) {
	query := url.Values{"flow": {flow}, "key": {key}, "status": {f.status}, "limit": {strconv.Itoa(f.limit)}}
	responses, err := cmdutil.SendToAllNodes(c, f.env, &f.finder, func(n admin.Client, prefix string, l *admin.FlowRunList) error {
		return n.Get(c.Context(), prefix+"/flows?"+query.Encode(), l)
	})
	if err == nil && !slices.ContainsFunc(responses, func(r cmdutil.NodeResponse[admin.FlowRunList]) bool { return r.Err == nil }) {
		return nil, responses[0].Err
	}
	runs := []steps.State{}
	for _, r := range responses {
		if r.Err != nil {
			cmdutil.WriteMissingNodes(c.ErrOrStderr(), []cmdutil.MissingNode{r.AsMissingNode()})
		} else if r.Reply.HasMore {
			fmt.Fprintf(c.ErrOrStderr(), "node %s has more runs than these: use --flow, --status or a higher --limit\n", r.Node)
		}
		runs = append(runs, slices.DeleteFunc(r.Reply.Items, func(a steps.State) bool {
			return slices.ContainsFunc(runs, func(b steps.State) bool { return a.Key == b.Key && a.Flow == b.Flow })
		})...)
	}
	return runs, err
}

func (f *flowsCommand) list(c *cobra.Command, _ []string) error {
	runs, err := f.findRuns(c, f.flow, "")
	if err != nil {
		return err
	}
	table := terminal.NewTable("FLOW", "KEY", "STATUS", "SINCE", "WHY")
	for _, r := range runs {
		table.Row(r.Flow, r.Key, string(r.Status), cmdutil.TimeOrDash(r.Since), terminal.TruncateForCell(cmp.Or(r.Problem, r.Error)))
	}
	return f.print(c, runs, cmp.Or(cmdutil.TextIf(len(runs) == 0, "no runs found in the modules that are running"), strings.Join(table.Lines(), "\n")))
}

func (f *flowsCommand) show(c *cobra.Command, args []string) error {
	runs, err := f.findRuns(c, args[0], args[1])
	if len(runs) == 0 || slices.Contains(args, "") { // an empty argument matches all runs
		return cmp.Or[error](err, exit.Errorf("holon flows ls lists the runs", "found no run %q of the flow %q in the modules that are running", args[1], args[0]))
	}
	r := runs[0]
	var text strings.Builder
	fmt.Fprintf(&text, "%s %q: %s since %s, deadline %s\n", r.Flow, r.Key, r.Status, cmdutil.TimeOrDash(r.Since), cmdutil.TimeOrDash(r.Deadline))
	if r.Problem != "" {
		fmt.Fprintln(&text, "parked because", r.Problem)
	}
	if r.Error != "" {
		fmt.Fprintln(&text, "reason to undo:", r.Error)
	}
	table := terminal.NewTable("STEP", "STATUS", "ATTEMPTS", "BEGAN", "DUE", "LAST ERROR")
	for _, s := range r.Steps {
		table.Row(s.String(), string(s.Status), strconv.Itoa(s.Attempts), cmdutil.TimeOrDash(s.Began), cmdutil.TimeOrDash(s.Due), s.Error)
	}
	return f.print(c, r, text.String()+"\n"+strings.Join(table.Lines(), "\n"))
}

func (f *flowsCommand) change(c *cobra.Command, args []string) error {
	req := admin.FlowChangeRequest{Flow: args[0], All: f.allParked}
	if len(args) > 1 {
		req.Key = args[1]
	}
	if hasKey := req.Key != ""; hasKey == req.All {
		return exit.UsageError(c, "give either the KEY of a run, or --parked")
	}
	module, _, _ := strings.Cut(req.Flow, ".")
	f.finder.Modules = []string{module}
	f.finder.AnyNode = true // replicas share their runs
	var reply admin.FlowChangeReply
	if err := f.finder.Post(c, f.env, "/flows/"+c.Name(), req, &reply); err != nil {
		return err
	}
	err := f.print(c, reply, fmt.Sprintf("%s: changed %s of %s", c.Name(), terminal.Plural(reply.Changed, "run", "runs"), req.Flow))
	if reply.Error != "" {
		return exit.Errorf("holon flows ls --status parked lists the rest", "cannot %s all parked runs: %s", c.Name(), reply.Error)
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
