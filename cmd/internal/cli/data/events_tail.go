package data

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"strconv"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

// tailPollTimeout is how long a node may wait for new events before it responds to a long poll. It must be shorter than
// admin.RequestTimeout, or the client would give up first.
const tailPollTimeout = admin.RequestTimeout - admin.RequestTimeout/4

func newEventsTailCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var s admin.Selection
	var output terminal.OutputFormat
	var last int
	c := &cobra.Command{
		Use: "tail", Short: "follow events as they are committed, until Ctrl-C",
		Long: "tail prints the latest events of one node, and then each new event, one per line. With -o json each line is a JSON object. That " +
			"includes the payload if you can read the node's token in the data dir.",
		Example: "  holon events tail --topic order.created\n  holon events tail -n 0 -o json",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if last < 0 || last > admin.MaxTailHistory {
				return exit.UsageError(c, fmt.Sprintf("-n must be from 0 to %d, not %d", admin.MaxTailHistory, last))
			}
			finder.Subscriber = s.Subscriber
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt)
			defer stop()
			c.SetContext(ctx)
			q := s.Query()
			q.Set("last", strconv.Itoa(last))
			q.Set("wait", tailPollTimeout.String())
			err = followEvents(n, c, q, output == "json")
			if ctx.Err() != nil {
				return nil // Ctrl-C is the normal way to end tail
			}
			return err
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	addFilterFlags(&s, c, e, &finder, "topic", "key", "tenant", "subscriber")
	c.Flags().IntVarP(&last, "last", "n", 10, fmt.Sprintf("how many past events to print first, up to %d", admin.MaxTailHistory))
	return c
}

// followEvents polls the node and prints its events, until a request fails or the command's context ends.
func followEvents(client admin.Client, c *cobra.Command, q url.Values, asJSON bool) error {
	for first := true; ; first = false {
		var tail admin.EventTailReply
		if err := cmdutil.GetWithAdminToken(client, c, "/events/tail?"+q.Encode(), &tail); err != nil {
			return err
		}
		if first && asJSON && tail.DataWithheld != "" {
			fmt.Fprintf(c.ErrOrStderr(), "%s: no payloads: %s\n  → %s\n", c.Root().Name(), tail.DataWithheld, payloadAccessHint)
		}
		for _, a := range tail.Items {
			if err := writeTailEvent(a, c.OutOrStdout(), asJSON); err != nil {
				return err
			}
		}
		q.Del("last")
		q.Set("cursor", tail.Cursor)
	}
}

func writeTailEvent(a admin.EventWithPayload, w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(a)
	}
	line := fmt.Sprintf("%s  %s  %-16s  %s  v%d", terminal.Timestamp(a.Time), a.ID, a.Topic, a.Key, a.Version)
	_, err := fmt.Fprintln(w, terminal.Printable(line+cmdutil.TextIf(a.Tenant != "", "  tenant "+a.Tenant)))
	return err
}
