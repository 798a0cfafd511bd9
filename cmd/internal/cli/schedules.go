package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/storage/schedule"
)

func newSchedules(e program.Environment) *cobra.Command {
	return group(&cobra.Command{Use: "schedules", Short: "show the scheduled work of modules, or start it by hand"},
		newSchedulesLs(e), newSchedulesRun(e))
}

func newSchedulesLs(e program.Environment) *cobra.Command {
	var t targeting
	var output terminal.Format
	c := &cobra.Command{
		Use: "ls", Short: "list schedules with their next and their last run", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.ScheduleList
			n, err := t.look(c, e, "/schedules", &l)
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
				table.Row(s.Name, s.Cron, orDash(s.Zone), stampOrDash(s.Next), stampOrDash(s.Began), outcomeOf(s))
			}
			return table.Print(c.OutOrStdout())
		},
	}
	t.addTo(c)
	output.AddTo(c)
	return c
}

func stampOrDash(at time.Time) string {
	if at.IsZero() {
		return terminal.Dash
	}
	return at.UTC().Format(time.RFC3339)
}

func outcomeOf(s schedule.State) string {
	switch {
	case s.Began.IsZero():
		return terminal.Dash
	case s.Ended.IsZero():
		return "running"
	case s.Fault != "":
		return "failed: " + terminal.Shortened(s.Fault)
	default:
		return "done in " + s.Ended.Sub(s.Began).Round(time.Millisecond).String()
	}
}

func newSchedulesRun(e program.Environment) *cobra.Command {
	var t targeting
	c := &cobra.Command{
		Use: "run SCHEDULE", Short: "run scheduled work now; its next run stays as planned", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var done admin.ScheduleOrder
			if err := t.change(c, e, "/schedules/run", admin.ScheduleOrder{Name: args[0]}, &done); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(), "%s has started; holon schedules ls shows the result\n", done.Name)
			return err
		},
	}
	t.addTo(c)
	return c
}
