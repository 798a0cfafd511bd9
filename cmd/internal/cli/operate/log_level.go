package operate

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
)

func newLogLevelCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var duration time.Duration
	c := &cobra.Command{
		Use: "log-level [LEVEL]", Short: "show or change the log level of a running node",
		Long: "log-level changes the log level of a running node, until the node stops or --for has passed. Without LEVEL it shows the current " +
			"level. The levels are debug, info, warn and error.",
		Example: "  holon log-level debug --for 10m",
		Args:    cmdutil.ArgsFromUsage, ValidArgs: admin.LogLevels,
		RunE: func(c *cobra.Command, args []string) error {
			level, readOnly := strings.ToLower(strings.Join(args, "")), len(args) == 0
			switch {
			case readOnly && duration != 0:
				return exit.UsageError(c, "--for needs a LEVEL")
			case !readOnly && !admin.IsLogLevel(level):
				return exit.UsageError(c, fmt.Sprintf("unknown log level %q: use debug, info, warn or error", level))
			}
			n, err := finder.Find(c, e, readOnly)
			if err != nil {
				return err
			}
			var s admin.LogLevelStatus
			if readOnly {
				err = n.Get(c.Context(), "/log-level", &s)
			} else {
				err = n.Post(c.Context(), "/log-level", admin.LogLevelRequest{Level: level, Seconds: duration.Seconds()}, &s)
			}
			if err != nil {
				return err
			}
			text := fmt.Sprintf("node %s logs at %s", n.Name, s.Level)
			if s.Until != nil {
				text += fmt.Sprintf(" until %s, then at %s", s.Until.Local().Format(time.TimeOnly), s.RevertsTo)
			}
			fmt.Fprintln(c.OutOrStdout(), text)
			return nil
		},
	}
	c.Flags().DurationVar(&duration, "for", 0, "return to the old level after this time, up to 24h (default never)")
	finder.AddFlags(c)
	return c
}
