package inspect

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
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
	"holon/transport/contract"
	"holon/transport/web"
)

func newRequestsCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var failedOnly, slowOnly, refusedOnly bool
	var route string
	var limit int
	c := &cobra.Command{
		Use: "requests [TRACE]", Short: "list recent failed, slow and refused requests, and where their time went",
		Long: "requests lists what a gateway node keeps for 15 minutes: the last 200 failed requests (a status of 500 or more, 408, 429, 499, or an " +
			"incomplete response), the last 200 slow ones (gateway.slow_request), and the last 200 whose token or API key was refused. Given the " +
			"trace ID from an error or a log line, it shows that request with all its calls, and why it failed.",
		Example: "  holon requests --failed\n  holon requests 4f1d6f0c53f3a1c7a1c9f0f4c3b2a190",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			q := url.Values{"limit": {strconv.Itoa(limit)}}
			switch {
			case limit < 1 || limit > admin.MaxRows:
				return exit.UsageError(c, fmt.Sprintf("--limit must be from 1 to %d, not %d", admin.MaxRows, limit))
			case failedOnly && slowOnly, failedOnly && refusedOnly, slowOnly && refusedOnly:
				return exit.UsageError(c, "--failed, --slow and --refused exclude each other: use one of them, or none to list all requests")
			case failedOnly:
				q.Set("kind", web.Failed)
			case slowOnly:
				q.Set("kind", web.Slow)
			case refusedOnly:
				q.Set("kind", web.Refused)
			}
			if route != "" {
				q.Set("route", route)
			}
			if len(args) == 1 {
				q.Set("trace_id", args[0])
			}
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			var l admin.RequestList
			if err := cmdutil.GetWithAdminToken(n, c, "/requests?"+q.Encode(), &l); err != nil {
				return err
			}
			switch {
			case output == "json":
				return terminal.PrintJSON(c, l)
			case len(l.Items) == 0 && len(args) == 1:
				return exit.Errorf("search its log: grep trace_id="+args[0]+"   (to list the kept requests: holon requests)",
					"node %s has no request with trace %s: it keeps only failed (5xx, 408, 429, 499, incomplete) and slow ones, and refused tokens, for 15 minutes", n.Name, args[0])
			case len(l.Items) == 0:
				_, err := fmt.Fprintf(c.OutOrStdout(), "no such requests on node %s in the last minutes\n", n.Name)
				return err
			case len(args) == 1:
				return writeRequest(c.OutOrStdout(), l.Items[0])
			default:
				return writeRequests(c.OutOrStdout(), l.Items)
			}
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVar(&failedOnly, "failed", false, "list only failed requests")
	c.Flags().BoolVar(&slowOnly, "slow", false, "list only slow requests that did not fail")
	c.Flags().BoolVar(&refusedOnly, "refused", false, "list only requests whose token or API key was refused")
	c.Flags().StringVar(&route, "route", "", "list only requests to this route, such as /orders/{id}")
	c.Flags().IntVar(&limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of requests, up to %d", admin.MaxRows))
	return c
}

func writeRequests(w io.Writer, list []web.Request) error {
	t := terminal.NewTable("TIME", "METHOD", "ROUTE", "STATUS", "CODE", "TOOK", "MOST OF IT IN", "TRACE")
	for _, r := range list {
		t.Row(terminal.Timestamp(r.Time), r.Method, r.Route, formatStatusCode(r.Status), cmdutil.OrDash(r.Code), cmdutil.FormatShortDuration(r.Took), describeSlowestPart(r), r.TraceID)
	}
	return t.Print(w)
}

// describeSlowestPart says where most of a request's time went. That is "the client" if waiting for the HTTP client took more than half, and
// otherwise the slowest call to a module.
func describeSlowestPart(r web.Request) string {
	if client := r.Waited + r.Read; client > r.Took/2 {
		return "the client " + cmdutil.FormatShortDuration(client)
	}
	if len(r.Calls) == 0 {
		return terminal.Dash
	}
	call := slices.MaxFunc(r.Calls, func(a, b contract.Call) int { return cmp.Compare(a.Took, b.Took) })
	return call.Method + " " + cmdutil.FormatShortDuration(call.Took)
}

// writeRequest prints one request, and its calls on a timeline.
func writeRequest(w io.Writer, r web.Request) error {
	t := terminal.NewTable()
	for _, row := range [][2]string{
		{"request", r.Method + " " + r.Path}, {"route", r.Route}, {"at", r.Time.UTC().Format(time.RFC3339Nano)},
		{"status", formatStatusCode(r.Status)}, {"code", cmdutil.OrDash(r.Code)}, {"why", r.Why}, {"took", formatRequestTime(r)}, {"user", cmdutil.OrDash(r.Subject)},
		{"trace", r.TraceID}, {"request id", r.RequestID},
	} {
		if row[1] != "" {
			t.Row(row[0], row[1])
		}
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if len(r.Calls) == 0 {
		_, err := fmt.Fprintln(w, "\nit made no calls")
		return err
	}
	fmt.Fprintln(w)
	t = terminal.NewTable("CALL", "AFTER", "TOOK", "ANSWER", "WHEN")
	for _, c := range r.Calls {
		t.Row(c.Method, cmdutil.FormatShortDuration(c.Start), cmdutil.FormatShortDuration(c.Took), c.Code, timelineBar(c.Start, c.Took, r.Took))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if r.MoreCalls > 0 {
		fmt.Fprintf(w, "and %s\n", terminal.Plural(r.MoreCalls, "more call", "more calls"))
	}
	return nil
}

// barWidth is the width of the timeline, in characters. It represents the whole duration of a request.
const barWidth = 40

// timelineBar draws the start and the duration of a call as a bar on the timeline of its request.
func timelineBar(start, duration, totalDuration time.Duration) string {
	if totalDuration <= 0 {
		return ""
	}
	at := func(d time.Duration) int { return int(min(max(float64(d)/float64(totalDuration), 0), 1) * barWidth) }
	from := min(at(start), barWidth-1)
	to := max(at(start+duration), from+1)
	return strings.Repeat("·", from) + strings.Repeat("█", to-from) + strings.Repeat("·", barWidth-to)
}

// formatRequestTime formats a request's duration, and the part of it that was spent waiting for the client.
func formatRequestTime(r web.Request) string {
	text := cmdutil.FormatShortDuration(r.Took)
	if r.Waited > 0 {
		text += ", of which " + cmdutil.FormatShortDuration(r.Waited) + " until the body had arrived"
	}
	if r.Read > r.Took/10 { // Every response takes a moment to write, so report only a large share.
		text += ", and " + cmdutil.FormatShortDuration(r.Read) + " until the client had received the response"
	}
	return text
}

func formatStatusCode(code int) string {
	if code == 0 {
		return terminal.Dash
	}
	return strconv.Itoa(code)
}
