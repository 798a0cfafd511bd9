package data

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newEventsShowCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "show ID", Short: "show an event: its payload, its deliveries, and what caused it",
		Long: "show prints one event with its deliveries and its cause. It prints the payload only if you can read the node's token in the data " +
			"dir.",
		Args: cobra.MatchAll(cmdutil.ArgsFromUsage, validateEventIDArgs),
		RunE: func(c *cobra.Command, args []string) error {
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			if finder.AdminAddr == "" && finder.NodeName == "" {
				if n, err = findNodeWithEvent(c, e, &finder, n, args[0]); err != nil {
					return err
				}
			}
			var d, cause admin.EventDetails
			if err := cmdutil.GetWithAdminToken(n, c, "/events/"+args[0], &d); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, d)
			}
			if validateEventID(d.Cause) == nil && cmdutil.GetWithAdminToken(n, c, "/events/"+d.Cause, &cause) != nil {
				cause = admin.EventDetails{} // the cause has expired from the log, or is on another node
			}
			hint := payloadAccessHint
			if e.HidePayloads {
				d.DataWithheld, hint = "payloads are not shown to agents", "ask the user, if you need it"
			}
			return writeEvent(d, c.OutOrStdout(), cause, hint, time.Now())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

// findNodeWithEvent returns a client for the node that stores the event with this ID. It fails if that node does not run in the local
// data dir. If no node has the event, it returns n.
func findNodeWithEvent(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, n admin.Client, id string) (admin.Client, error) {
	l, err := listEvents(n, c, admin.EventsRequest{Selection: admin.Selection{ID: id}, Limit: 1}, false)
	if err != nil || len(l.Items) == 0 || l.Items[0].Node == n.Name {
		return n, nil //nolint:nilerr // the caller's request to n reports the error
	}
	byName := *finder
	byName.NodeName = l.Items[0].Node
	if n, err = byName.Find(c, e, true); err != nil {
		return n, exit.Errorf("type this on the machine of node "+byName.NodeName, "event %s is in the log of node %s, which uses another data dir", id, byName.NodeName)
	}
	return n, nil
}

// inletCausePrefix begins the Cause field of an event that was received from an external broker or webhook. The rest of the field
// names the connection that received it, and the message.
const inletCausePrefix = "inlet "

// writeEvent prints the event d with its deliveries and payload. The argument cause is the earlier event that triggered d, and may be
// empty. The hint is printed if the node has withheld the payload.
func writeEvent(d admin.EventDetails, w io.Writer, cause admin.EventDetails, hint string, now time.Time) error {
	t := terminal.NewTable()
	t.Row("event", d.ID)
	t.Row("topic", fmt.Sprintf("%s  (schema %d)", d.Topic, d.Schema))
	t.Row("key", fmt.Sprintf("%s  (version %d)", d.Key, d.Version))
	if d.Tenant != "" {
		t.Row("tenant", d.Tenant)
	}
	if d.Actor != "" {
		t.Row("actor", terminal.Printable(d.Actor))
	}
	if d.ActorKey != "" {
		t.Row("api key", terminal.Printable(d.ActorKey))
	}
	t.Row("time", d.Time.UTC().Format(time.RFC3339Nano))
	if parts := strings.Split(d.Trace, "-"); len(parts) > 1 {
		t.Row("trace id", parts[1])
	}
	switch {
	case cause.ID != "":
		t.Row("caused by", fmt.Sprintf("%s  (%s of %s)", d.Cause, cause.Topic, cause.Key))
	case strings.HasPrefix(d.Cause, inletCausePrefix):
		t.Row("received by", d.Cause)
	case d.Cause != "":
		t.Row("caused by", d.Cause)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		t.Row("attribute", terminal.Printable(name+" = "+d.Attributes[name]))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = terminal.NewTable("SUBSCRIBER", "STATE", "REFUSED", "NEXT", "REPLAY", "REASON")
	for _, s := range d.Deliveries {
		t.Row(cmp.Or(s.Subscriber, "(none)"), string(s.State), strconv.Itoa(s.Attempts), s.FormatNextAttempt(now), cmdutil.OrDash(s.Replay), s.Reason)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if d.DataWithheld != "" {
		_, err := fmt.Fprintf(w, "no payload: %s\n  → %s\n", d.DataWithheld, hint)
		return err
	}
	var pretty bytes.Buffer
	var raw string
	if json.Unmarshal(d.Data, &raw) == nil && strings.HasPrefix(d.Cause, inletCausePrefix) { // an inlet's message that is not JSON
		pretty.WriteString(raw)
	} else if err := json.Indent(&pretty, d.Data, "", "  "); err != nil {
		return fmt.Errorf("cannot show the payload: %w", err)
	}
	for line := range strings.Lines(pretty.String()) {
		fmt.Fprintln(w, terminal.Printable(strings.TrimSuffix(line, "\n")))
	}
	return nil
}

// payloadAccessHint is printed if a node withholds an event's payload because the request lacked its admin token.
const payloadAccessHint = "repeat the command with --data-dir and that node's data dir, as a user who can read the node's token"
