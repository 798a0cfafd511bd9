package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/timeline"
	"holon/cmd/internal/program"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
)

// If a request was slow because of its client, the output names the client.
func TestSlowClientsAreNamed(t *testing.T) {
	t.Parallel()
	r := httpapi.Request{Method: "GET", Route: "shop", Path: "/shop/file", Status: 200, Took: 19 * time.Second, Waited: time.Second, Read: 17 * time.Second,
		Calls: []callctx.Call{{Method: "user.exists", Took: time.Second}}}
	var out strings.Builder
	require.NoError(t, writeRequests(&out, []httpapi.Request{r}))
	require.Contains(t, out.String(), "19s   the client 18s")
	out.Reset()
	require.NoError(t, writeRequest(&out, r))
	require.Contains(t, out.String(), "19s, of which 1s until the body had arrived, and 17s until the client had received the response\n")
	r.Read = 0
	require.Equal(t, "user.exists 1s", describeSlowestPart(r))
}

// If a node has kept only the request's record, the time line has its calls.
func TestWriteTraceOfARecord(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	record := httpapi.Request{
		Time: time.Date(2026, 11, 23, 5, 6, 7, 0, time.UTC), Kind: httpapi.Failed, Method: "POST", Route: "/orders", Path: "/orders",
		Status: 504, Code: "deadline_exceeded", Why: "the work was not done", Took: 10 * time.Second, TraceID: "4bf9", RequestID: "01a2", Subject: "ada",
		Calls: []callctx.Call{
			{Method: "user.exists", Place: "local", Start: time.Millisecond, Took: 2500 * time.Millisecond, Code: "ok"},
			{Method: "order.place", Place: "local", Start: 2501 * time.Millisecond, Took: 7499 * time.Millisecond, Code: "deadline_exceeded"},
		}, MoreCalls: 1,
	}
	var l admin.RequestList
	l.Items, l.Timeline = timeline.Assemble([]timeline.Part{{Exchanges: []admin.KeptExchange{{Record: record}}}})
	require.NoError(t, writeTrace(&out, program.CommandEnvironment{}, l, "a", "4bf9", false))
	require.Equal(t, `request     POST /orders
route       /orders
at          2026-11-23T05:06:07Z
status      504
code        deadline_exceeded
why         the work was not done
took        10s
user        ada
trace       4bf9
request id  01a2

AFTER  TOOK  WHEN                      NODE  STEP
0s     10s   ████████████████████████  -     POST /orders  [FAILED: deadline_exceeded]
1ms    2.5s  ██████··················  -     · call user.exists
2.5s   7.5s  ······██████████████████  -     · call order.place  [the longest self time in the request]  [FAILED: deadline_exceeded]

1 further step was not kept

the request's SQL, log lines and events are not kept
  → to keep them, start every node with --keep-requests 500
`, out.String())
}

func TestWriteTimelineWithTrialAndFlow(t *testing.T) {
	t.Parallel()
	l := admin.RequestList{Timeline: &admin.Timeline{Complete: true, Steps: []admin.TimelineStep{
		{Kind: "trial", Name: "trial run"},
		{Kind: "sql", Name: "INSERT", Depth: 1, InTrial: true},
		{Kind: "sql", Name: "own", Depth: 1, InTrial: true, Folded: true},
		{Kind: "sql", Name: "INSERT"},
		{Kind: "sql", Name: "own", Folded: true},
		{Kind: "attempt", Name: "trip.book handles trip.book", Flow: "trip.book", Key: "7", Remark: "attempt 1"},
		{Kind: "transaction", Name: "transaction of trip", Depth: 1, Folded: true},
		{Kind: "step", Name: "pay", Depth: 1, Remark: "attempt 2"},
	}, Exchanges: []admin.KeptExchange{{Query: "city=Rome"}}}}
	var out strings.Builder
	require.NoError(t, writeTimeline(&out, l, false, ""))
	require.Equal(t, `
query: city=Rome

AFTER  TOOK  WHEN                      NODE  STEP
0s     0s    █·······················  -     trial run
0s     0s    █·······················  -     sql INSERT
0s     0s    █·······················  -     flow trip.book  [key 7]
0s     0s    █·······················  -     · step pay  [attempt 2]

the steps of trial runs and 1 SQL statement of holon's own not shown
  → add --all-sql
`, out.String())

	out.Reset()
	require.NoError(t, writeTimeline(&out, l, true, ""))
	require.Contains(t, out.String(), "· sql INSERT")
	require.NotContains(t, out.String(), "not shown")
}
