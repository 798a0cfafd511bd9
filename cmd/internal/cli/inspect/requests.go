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
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
)

func newRequestsCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"gateway"}}
	var output terminal.OutputFormat
	var failedOnly, slowOnly, refusedOnly, allSQL bool
	var route, key, tenant string
	var limit int
	c := &cobra.Command{
		Use: "requests [TRACE]", Short: "list recent requests, or show what one of them did",
		Long: "requests lists what a gateway node keeps for 15 minutes: the last 200 failed requests (a status of 500 or more, 408, 413, 429, 499, or an " +
			"incomplete response), the last 200 slow ones (gateway.slow_request), and the last 200 whose token or API key was refused. Under holon dev " +
			"and holon demo, or with the setting keep_requests, it lists requests of any status.\n\n" +
			"Given the trace ID from an error or a log line, it shows that request on a time line, with its calls and why it failed. With " +
			"keep_requests, the time line also has the SQL statements, the events and timers, and each attempt of their handlers, from " +
			"all nodes. A table at the end lists the events that are parked or retrying now, if they belong to the request or share an " +
			"event key with it. Bodies and log lines are shown only if you can read the node's token in the data dir.",
		Example: "  holon requests --failed\n  holon requests --key order-7\n  holon requests 4f1d6f0c53f3a1c7a1c9f0f4c3b2a190",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			q := url.Values{"limit": {strconv.Itoa(limit)}}
			switch {
			case limit < 1 || limit > admin.MaxRows:
				return exit.UsageError(c, fmt.Sprintf("--limit must be from 1 to %d, not %d", admin.MaxRows, limit))
			case len(args) == 1 && args[0] == "":
				return exit.UsageError(c, "the trace ID is empty: give one, or leave it out to list all requests")
			case failedOnly && slowOnly, failedOnly && refusedOnly, slowOnly && refusedOnly:
				return exit.UsageError(c, "--failed, --slow and --refused exclude each other: use one of them, or none to list all requests")
			case failedOnly:
				q.Set("kind", httpapi.Failed)
			case slowOnly:
				q.Set("kind", httpapi.Slow)
			case refusedOnly:
				q.Set("kind", httpapi.Refused)
			}
			if route != "" {
				q.Set("route", route)
			}
			if key != "" {
				q.Set("key", key)
			}
			if tenant != "" {
				q.Set("tenant", tenant)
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
				return cmp.Or(terminal.PrintJSON(c, l), noResponseError(l, key))
			case len(args) == 1:
				err = writeTrace(c.OutOrStdout(), e, l, n.Name, args[0], allSQL)
			case len(l.Items) == 0:
				_, err = fmt.Fprintf(c.OutOrStdout(), "no such requests on node %s in the last minutes\n", n.Name)
			default:
				err = writeRequests(c.OutOrStdout(), l.Items)
			}
			return cmp.Or(err, writeEventsOfRequests(c.OutOrStdout(), l), noResponseError(l, key))
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVar(&failedOnly, "failed", false, "list only failed requests")
	c.Flags().BoolVar(&slowOnly, "slow", false, "list only slow requests that did not fail")
	c.Flags().BoolVar(&refusedOnly, "refused", false, "list only requests whose token or API key was refused")
	c.Flags().StringVar(&route, "route", "", "list only requests to this route, such as /orders/{id}")
	c.Flags().StringVar(&key, "key", "", "list the events with this event key, and only the requests that led to them")
	c.Flags().StringVar(&tenant, "tenant", "", "list only requests of the tenant with this ID; with --key, only the events of that tenant")
	cmdutil.HideTenantFlags(c, e.Program)
	c.Flags().BoolVar(&allSQL, "all-sql", false, "show holon's own SQL statements, and the trial runs of transactions, on the time line too")
	c.Flags().IntVar(&limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of requests, up to %d", admin.MaxRows))
	return c
}

// noResponseError returns an error if a search of all nodes, for an event key or a trace, has found nothing and lacks a node's answer.
func noResponseError(l admin.RequestList, key string) error {
	lacksEvents := key != "" && len(l.Events) == 0 && len(l.EventsMissing) > 0
	lacksTrace := l.Timeline != nil && len(l.Timeline.Steps)+len(l.Timeline.Causes) == 0 && len(l.Timeline.Missing) > 0
	if len(l.Items) == 0 && (lacksEvents || lacksTrace) {
		return cmdutil.NoResponseError("requests", "")
	}
	return nil
}

func writeRequests(w io.Writer, list []httpapi.Request) error {
	t := cmdutil.NewTenantTable("ROUTE", "TIME", "METHOD", "ROUTE", "STATUS", "CODE", "TOOK", "MOST OF IT IN", "TRACE")
	for _, r := range list {
		t.Row(r.Tenant, terminal.Timestamp(r.Time), r.Method, r.Route, formatStatusCode(r.Status), cmdutil.OrDash(r.Code), cmdutil.FormatShortDuration(r.Took), describeSlowestPart(r), r.TraceID)
	}
	return t.Table().Print(w)
}

// writeEventsOfRequests prints the deliveries that the node has sent with the requests, if there are any.
func writeEventsOfRequests(w io.Writer, l admin.RequestList) error {
	for _, reason := range l.EventsMissing {
		fmt.Fprintf(w, "\nevents may be missing: %s\n", reason)
	}
	if len(l.Events) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := cmdutil.NewTenantTable("KEY", "EVENT", "TOPIC", "KEY", "SUBSCRIBER", "STATE", "TRACE", "REASON")
	for _, e := range l.Events {
		t.Row(e.Tenant, e.ID, e.Topic, e.Key, e.FormatSubscriber(), string(e.State), cmdutil.OrDash(e.TraceID()), cmdutil.OrDash(e.Reason))
	}
	return t.Table().Print(w)
}

// describeSlowestPart says where most of a request's time went. That is "the client" if waiting for the HTTP client took more than half, and
// otherwise the slowest call to a module.
func describeSlowestPart(r httpapi.Request) string {
	if client := r.Waited + r.Read; client > r.Took/2 {
		return "the client " + cmdutil.FormatShortDuration(client)
	}
	if len(r.Calls) == 0 {
		return terminal.Dash
	}
	call := slices.MaxFunc(r.Calls, func(a, b callctx.Call) int { return cmp.Compare(a.Took, b.Took) })
	return call.Method + " " + cmdutil.FormatShortDuration(call.Took)
}

// writeTrace prints the newest request of a trace, and the trace's time line. l is the reply of the named node.
func writeTrace(w io.Writer, e program.CommandEnvironment, l admin.RequestList, node, traceID string, allSQL bool) error {
	if len(l.Items)+len(l.Timeline.Steps)+len(l.Timeline.Causes) == 0 {
		kept := "nodes keep only failed (5xx, 408, 413, 429, 499, incomplete) and slow ones, and refused tokens, for 15 minutes"
		hint := "to keep requests of any status, start every node with --keep-requests 500"
		if l.KeepsAll {
			kept, hint = "newer requests have replaced it, or its nodes have restarted", "to list the kept requests: holon requests"
		}
		return exit.Errorf(hint, "node %s finds no request with trace %s: %s", node, traceID, strings.Join(append([]string{kept}, l.Timeline.Missing...), "; "))
	}
	if len(l.Items) > 0 {
		if err := writeRequest(w, l.Items[0]); err != nil {
			return err
		}
	}
	if e.HidePayloads {
		return writeTimeline(w, l, allSQL, "they are not shown to agents: ask the user, if you need them")
	}
	return writeTimeline(w, l, allSQL,
		"repeat the command with --data-dir and that node's data dir, as a user who can read the node's token")
}

// writeRequest prints the facts about one request.
func writeRequest(w io.Writer, r httpapi.Request) error {
	t := terminal.NewTable()
	for _, row := range [][2]string{
		{"request", r.Method + " " + r.Path}, {"route", r.Route}, {"at", r.Time.UTC().Format(time.RFC3339Nano)},
		{"status", formatStatusCode(r.Status)}, {"code", cmdutil.OrDash(r.Code)}, {"why", r.Why}, {"took", formatRequestTime(r)}, {"user", cmdutil.OrDash(r.Subject)},
		{"tenant", r.Tenant}, {"trace", r.TraceID}, {"request id", r.RequestID},
	} {
		if row[1] != "" {
			t.Row(row[0], row[1])
		}
	}
	return t.Print(w)
}

// formatRequestTime formats a request's duration, and the part of it that was spent waiting for the client.
func formatRequestTime(r httpapi.Request) string {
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
