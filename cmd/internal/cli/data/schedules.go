package data

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

func newSchedulesCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "schedules", Short: "list the modules' scheduled work, or run it now"},
		newSchedulesListCommand(e), newSchedulesRunCommand(e))
}

func newSchedulesListCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list schedules with their next and their last run", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.ScheduleList
			n, err := finder.Get(c, e, "/schedules", &l)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l.Items)
			}
			if len(l.Items) == 0 {
				_, err := fmt.Fprintf(c.OutOrStdout(), "the modules of node %s have no schedules\n", n.Name)
				return err
			}
			table := terminal.NewTable("SCHEDULE", "CRON", "ZONE", "NEXT", "LAST", "OUTCOME")
			for _, s := range l.Items {
				table.Row(s.Name, s.Cron, cmdutil.OrDash(s.Zone), cmdutil.TimeOrDash(s.Next), cmdutil.TimeOrDash(s.Began), cmdutil.FormatScheduleOutcome(s))
			}
			return table.Print(c.OutOrStdout())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func newSchedulesRunCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	c := &cobra.Command{
		Use: "run SCHEDULE", Short: "run scheduled work now; its next run stays as planned", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			var done admin.RunScheduleRequest
			if err := finder.Post(c, e, "/schedules/run", admin.RunScheduleRequest{Name: args[0]}, &done); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s has started; holon schedules ls shows the result\n", done.Name)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}
