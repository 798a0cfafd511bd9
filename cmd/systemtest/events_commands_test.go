package systemtest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestParkedEvents checks that the events commands list, explain, retry and drop deliveries that a subscriber has refused.
func TestParkedEvents(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	o.clerk.refuses.Store(true)
	ada := o.placeOrders(3)
	o.awaitParked(3)
	o.awaitDelivered() // the other subscribers have their events too

	list := o.runCommand(0, "events", "ls")
	require.Contains(t, list, "backlog of node n1\n  FROM   SUBSCRIBER            OPEN  OLDEST  PARKED\n")
	require.Contains(t, list, "  order  clerk.books           0     -       3\n")
	require.Contains(t, list, "conflict: the books are closed until somebody opens them, w…\n", "on one line, and short")
	require.NotContains(t, o.runCommand(0, "events", "ls", "--topic", "user.created"), "backlog", "a filter asks for less")

	parked := o.runCommand(0, "events", "ls", "--subscriber", "clerk.books", "--state", "parked")
	lines := strings.Split(strings.TrimSpace(parked), "\n")
	require.Len(t, lines, 4)
	require.Equal(t, []string{"TIME", "EVENT", "TOPIC", "KEY", "SUBSCRIBER", "STATE", "REFUSED", "NEXT", "REASON"}, strings.Fields(lines[0]))
	fields := strings.Fields(lines[1])
	require.Equal(t, []string{"order.created", "clerk.books", "parked", "2", "-"}, []string{fields[2], fields[4], fields[5], fields[6], fields[7]})
	first := fields[1]

	shown := o.runCommand(0, "events", "show", first)
	require.Contains(t, shown, "event     "+first+"\ntopic     order.created  (schema 1)\nkey       "+fields[3]+"  (version 1)\n")
	require.Contains(t, shown, "\nactor     "+ada+"\n")
	require.Regexp(t, `clerk\.books +parked +2 +- +- +conflict: the books are closed until`, shown)
	require.Regexp(t, `user\.orders +delivered +0 +- +-\n`, shown)
	require.NotContains(t, shown, "\x1b", "what others wrote must not steer the terminal")
	require.Contains(t, shown, "\n  \"currency\": \"EUR\",\n", "the payload, for the token lies here")

	o.clerk.refuses.Store(false)
	require.Equal(t, "1 delivery is due at once\n", o.runCommand(0, "events", "retry", first))
	o.awaitDelivered()
	require.EqualValues(t, 1, o.clerk.handled.Load())
	require.NotContains(t, o.runCommand(0, "events", "ls", "--state", "parked"), first)
	require.Equal(t, "nothing to retry: no matching delivery is retrying or parked\n", o.runCommand(0, "events", "retry", "--id", first))

	require.Equal(t, "2 deliveries are dropped\n", o.runCommand(0, "events", "drop", "--subscriber", "clerk.books", "--state", "parked"))
	require.Equal(t, "no such events in the logs of node n1\n", o.runCommand(0, "events", "ls", "--state", "parked"))
	require.JSONEq(t, `{"count":0}`, o.runCommand(0, "events", "retry", "--all", "-o", "json"))
	o.awaitDelivered()
	require.EqualValues(t, 1, o.clerk.handled.Load(), "what was dropped is not delivered")
}

// TestReplayedEvents checks that a replay reaches only subscribers that allow it, once, and leaves correct data unchanged.
func TestReplayedEvents(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	id := o.placeOrders(3)
	o.awaitDelivered()
	require.EqualValues(t, 3, o.clerk.handled.Load())
	before := o.expect(200, "GET", "/users/"+id, "").body
	require.Contains(t, string(before), `"order_count":3`)

	out := o.runCommand(0, "events", "replay", "--subscriber", "user.orders", "--all")
	require.Regexp(t, `^3 events go to user\.orders again, as replay [0-9a-f-]{36}\n$`, out)
	o.awaitDelivered()
	require.Equal(t, string(before), string(o.expect(200, "GET", "/users/"+id, "").body))

	var r admin.EventChangeReply
	require.NoError(t, json.Unmarshal([]byte(o.runCommand(0, "events", "replay", "--subscriber", "clerk.books", "--since", "1h", "-o", "json")), &r))
	require.Equal(t, 3, r.Count)
	require.Len(t, r.Replay, 36)
	o.awaitDelivered()
	require.EqualValues(t, 6, o.clerk.handled.Load(), "the clerk books what he is told")
	require.Equal(t, "nothing to replay: the log has no matching event for clerk.books\n",
		o.runCommand(0, "events", "replay", "--subscriber", "clerk.books", "--until", "1h"))

	require.Contains(t, o.runCommand(1, "events", "replay", "--subscriber", "clerk.mails", "--all"),
		"holon: node n1: subscriber clerk.mails forbids replays: its effects would happen again")
	require.Contains(t, o.runCommand(1, "events", "replay", "--subscriber", "user.order", "--all"),
		`unknown subscriber "user.order"; the subscribers are clerk.books, clerk.mails, order.customers, order.stored_replies, user.orders`)
}

// TestEventPages checks that the list of events can be read page by page, through the admin API and the command.
func TestEventPages(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := startClerkNode(t)
	o.placeOrders(3)
	o.awaitDelivered()
	var seen []string
	for path := "/events?limit=2"; ; {
		var page admin.EventPage
		o.adminGet(200, "", path, &page)
		for _, i := range page.Items {
			seen = append(seen, i.Topic+" "+i.Subscriber)
		}
		if path = "/events?limit=2&before=" + page.Next; page.Next == "" {
			break
		}
	}
	require.Len(t, seen, 3*3+1, "three of each order, one of the account: %v", seen)
	require.Equal(t, "user.created order.customers", seen[9])

	out := o.runCommand(0, "events", "ls", "--limit", "1", "--topic", "order.created")
	_, next, found := strings.Cut(out, "there are more\n  → holon ")
	require.True(t, found, out)
	require.NotContains(t, next, "'")
	older := runCLI(t, 0, o.dir, strings.Fields(next)...)
	require.NotContains(t, older, strings.Fields(out)[10], "the next page begins with an older event")
	require.NotContains(t, o.runCommand(0, "events", "ls", "--limit", "1", "--topic", "user.created"), "more", "the last page says so by silence")
}

// TestEventToken checks that event payloads and changes require the admin token, and that lists do not.
func TestEventToken(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := startClerkNode(t)
	o.placeOrders(1)
	o.awaitDelivered()
	var page admin.EventPage
	o.adminGet(200, "", "/events?topic=order.created", &page)
	require.Len(t, page.Items, 3)
	id := page.Items[0].ID
	for token, sees := range map[string]bool{"": false, "wrong": false, o.adminToken: true} {
		var d admin.EventDetails
		o.adminGet(200, token, "/events/"+id, &d)
		require.Equal(t, sees, len(d.Data) > 0)
		require.Equal(t, sees, d.DataWithheld == "")
		require.NotEmpty(t, d.Deliveries)
		var tail admin.EventTailReply
		o.adminGet(200, token, "/events/tail?last=1", &tail)
		require.Len(t, tail.Items, 1)
		require.Equal(t, sees, len(tail.Items[0].Data) > 0)
		require.Equal(t, sees, tail.DataWithheld == "")
		code := http.StatusOK
		if !sees {
			code = http.StatusUnauthorized
		}
		admin := &apiClient{t: t, url: "http://" + o.admin, token: token}
		for _, command := range []string{"retry", "drop"} {
			admin.expect(code, "POST", "/events/"+command, `{"all":true}`)
		}
		admin.expect(code, "POST", "/events/replay", `{"subscriber":"user.orders","all":true}`)
	}
	away := runCLI(t, 0, t.TempDir(), "events", "show", id, "--admin", o.admin)
	require.Contains(t, away, "no payload: payloads are shown only to users who can read the token in ")
	require.Contains(t, runCLI(t, 1, t.TempDir(), "events", "drop", id, "--admin", o.admin), "commands that change something need the token")
}

// TestInvalidEventRequests checks that the admin port rejects invalid requests about events. Above all, a misspelled filter must not
// be ignored.
func TestInvalidEventRequests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	admin := &apiClient{t: t, url: "http://" + o.admin, token: o.adminToken}
	for path, wantText := range map[string]string{
		"/events?sate=parked":                         `unknown parameter "sate": use before, id, key, limit, since, state, subscriber, tenant, topic, until`,
		"/events?state=parked&state=waiting":          `"state" is given 2 times`,
		"/events?state=stuck":                         "waiting, running, retrying, parked or delivered",
		"/events?topic=order.made":                    "the topics are clerk.reminded, order.cancelled",
		"/events?limit=0":                             "limit must be a number from 1 to 1000",
		"/events?limit=ten":                           "limit must be a number",
		"/events?since=yesterday":                     "since: ",
		"/events?until=-2h":                           "until: ",
		"/events/tail?wait=soon":                      "wait must be a duration",
		"/events/tail?last=1001":                      "last must be a number",
		"/events/tail?cursor=x":                       "not a cursor",
		"/events/tail?topic=order.made":               "the topics are clerk.reminded, order.cancelled",
		"/events/tail?subscriber=outlet.nobody":       "unknown subscriber",
		"/events/tail?state=parked":                   "unknown parameter",
		"/events/tail?cursor=order=0&wait=-1s":        "wait must be",
		"/events?" + url.Values{"a b": {""}}.Encode(): `unknown parameter "a b"`,
	} {
		require.Contains(t, admin.expect(422, "GET", path, "").field(t, "detail"), wantText, path)
	}
	require.Equal(t, "event_not_found", admin.expect(404, "GET", "/events/nonsense", "").field(t, "code"))
	for _, command := range []string{"retry", "drop", "replay"} {
		path := "/events/" + command
		for _, body := range []string{"", "{", "[]", `{"sate":"parked"}`, `{"before":"x"}`, `{"all":true} {}`, `{"all":1}`} {
			require.Equal(t, "malformed", admin.expect(400, "POST", path, body).field(t, "code"), body)
		}
		admin.expect(422, "POST", path, `{"since":"x"}`)
		admin.expect(422, "POST", path, "{}")
		admin.expect(422, "POST", path, "null")
	}
	const nobody = `{"id":"01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e"}`
	require.Equal(t, "event_not_found", admin.expect(404, "POST", "/events/retry", nobody).field(t, "code"))
	require.Equal(t, "event_not_found", admin.expect(404, "POST", "/events/drop", nobody).field(t, "code"))
	require.Equal(t, "filter_missing", admin.expect(422, "POST", "/events/replay", `{"subscriber":"user.orders"}`).field(t, "code"))
	require.Contains(t, admin.expect(422, "POST", "/events/replay", `{"subscriber":"user.orders","state":"parked"}`).field(t, "detail"), "no filter for the state")

	require.Contains(t, o.runCommand(1, "events", "retry", "01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e"), "no log of this node has event")
}

// TestEventsDue checks that holon events due lists timers, publishes one at once, and cancels another.
func TestEventsDue(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	require.Equal(t, "node n1 has no events to publish later\n", o.runCommand(0, "events", "due"))
	o.placeOrders(3)
	o.awaitDelivered()
	var due []admin.Timer
	require.NoError(t, json.Unmarshal([]byte(o.runCommand(0, "events", "due", "-o", "json")), &due))
	require.Len(t, due, 3)
	require.Regexp(t, `\n  later +3 events +next `+due[0].Due.Format(time.RFC3339)+`\n`, o.runCommand(0, "describe"))
	require.WithinDuration(t, time.Now().Add(time.Hour), due[0].Due, time.Minute)
	require.Equal(t, "clerk.reminded of "+due[1].Key+" is published now\n", o.runCommand(0, "events", "due", "clerk.reminded", due[1].Key, "--now"))
	require.Equal(t, "clerk.reminded of "+due[2].Key+" is cancelled\n", o.runCommand(0, "events", "due", "clerk.reminded", due[2].Key, "--cancel"))
	// The limit is short, because the outbox looks for due timers after a minute anyway.
	require.Eventually(t, func() bool {
		return strings.Contains(o.runCommand(0, "events", "ls", "--topic", "clerk.reminded"), due[1].Key)
	}, 30*time.Second, 5*time.Millisecond)
	left := o.runCommand(0, "events", "due", "clerk.reminded")
	require.Regexp(t, `^DUE +IN +TOPIC +KEY\n\S+Z +(1h0m0s|59m\d+s) +clerk\.reminded +`+due[0].Key+`\n$`, left)
	require.Contains(t, o.runCommand(1, "events", "due", "clerk.reminded", due[2].Key, "--now"), "no event of topic")
	require.Contains(t, o.runCommand(64, "events", "due", "clerk.reminded", "--now"), "give its TOPIC and KEY")
}

// TestSchedules checks that holon schedules runs a schedule on demand and shows its result.
func TestSchedules(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	require.Regexp(t, `clerk\.accounts +30 2 \* \* \* +Europe/Berlin +\S+Z +- +-\n$`, o.runCommand(0, "schedules", "ls"))
	for refuses, outcome := range map[bool]string{true: "failed: the books are closed", false: "done in "} {
		o.clerk.refuses.Store(refuses)
		require.Contains(t, o.runCommand(0, "schedules", "run", "clerk.accounts"), "clerk.accounts has started")
		// The limit is short, because the scheduler wakes after a minute anyway.
		require.Eventually(t, func() bool { return strings.Contains(o.runCommand(0, "schedules", "ls"), outcome) }, 30*time.Second, 5*time.Millisecond)
	}
	require.Regexp(t, `\n  schedule +clerk\.accounts +30 2 \* \* \* Europe/Berlin +next \S+Z, last \S+Z: `, o.runCommand(0, "describe"))
	require.Regexp(t, `(?s)"schedules": \[\s+\{\s+"name": "clerk.accounts".*"next": ".*"ended": "`, o.runCommand(0, "describe", "-o", "json"))
	require.Contains(t, o.runCommand(1, "schedules", "run", "clerk.nothing"), `no module of this node has a schedule "clerk.nothing"`)
}

// TestEventsTail checks that holon events tail prints past events and then new ones, until it is cancelled or the node stops.
func TestEventsTail(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := startClerkNode(t)
	o.placeOrders(2)
	follow := func(args ...string) (out *lockedBuffer, stop func() int) {
		out = &lockedBuffer{}
		ctx, cancel := context.WithCancel(t.Context())
		code := make(chan int, 1)
		args = append(args, "--config", "none", "--data-dir", o.dir)
		go func() {
			code <- cli.Run(ctx, append([]string{"events", "tail"}, args...), program.CommandEnvironment{Program: testedProgram, Out: out, Err: out})
		}()
		return out, func() int { cancel(); return <-code }
	}
	lines := func(out *lockedBuffer, n int) []string {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Count(out.String(), "\n") == n }, time.Minute, 5*time.Millisecond, "%s", out)
		return strings.Split(strings.TrimSpace(out.String()), "\n")
	}
	everything, stopEverything := follow()
	confirmed, stopConfirmed := follow("--topic", "order.cancelled")
	objects, stopObjects := follow("-n", "1", "-o", "json")
	past := lines(everything, 3)
	require.Equal(t, "user.created", strings.Fields(past[0])[2])
	require.Equal(t, []string{"order.created", "v1"}, []string{strings.Fields(past[2])[2], strings.Fields(past[2])[4]})
	lines(objects, 1)

	key := strings.Fields(past[2])[3]
	o.expect(http.StatusOK, "POST", "/orders/"+key+"/cancel", "")
	require.Regexp(t, `^\S+Z  [0-9a-f-]{36}  order\.cancelled   `+key+`  v2$`, lines(everything, 4)[3])
	require.Equal(t, lines(everything, 4)[3], lines(confirmed, 1)[0])
	var a struct {
		Topic string `json:"topic"`
		Data  struct {
			Status string `json:"status"`
		} `json:"data"`
	}
	require.NoError(t, json.Unmarshal([]byte(lines(objects, 2)[1]), &a))
	require.Equal(t, "order.cancelled", a.Topic)
	require.Equal(t, "cancelled", a.Data.Status)
	require.Zero(t, stopEverything(), everything)
	require.Zero(t, stopConfirmed(), confirmed)

	require.Zero(t, o.stop())
	require.Eventually(t, func() bool { return strings.Contains(objects.String(), "the node is starting or stopping") }, time.Minute, 5*time.Millisecond)
	require.Equal(t, exit.Failed, stopObjects())
}

// TestWaitingEvents checks that events for a module that does not run wait, can be dropped, and are delivered once the module runs.
func TestWaitingEvents(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	alone := start(t, dir, "-m", "user,gateway")
	ada := &apiClient{t: t, url: alone.URL}
	id := ada.register("ada@example.com")
	ada.expect(200, "PATCH", "/users/"+id, `{"name":"Ada"}`)
	var s admin.NodeStatus
	require.NoError(t, admin.Client{Name: "n1", AdminAddr: alone.Admin}.Get(t.Context(), "/status", &s))
	require.Len(t, s.Events, 1)
	require.WithinDuration(t, time.Now(), s.Events[0].Oldest, time.Minute)
	s.Events[0].Oldest = time.Time{}
	require.Equal(t, admin.BacklogStatus{Module: "user", Subscriber: "order.customers", Open: 2}, s.Events[0])

	var l admin.EventList
	require.NoError(t, json.Unmarshal([]byte(runHolon(t, "events", "ls", "-o", "json", "--data-dir", dir)), &l))
	require.Len(t, l.Backlog, 1)
	require.Len(t, l.Items, 2)
	for _, i := range l.Items {
		require.Equal(t, model.Waiting, i.State)
		require.Equal(t, id, i.Key)
	}
	require.Empty(t, l.Next)
	require.Equal(t, "nothing to retry: no matching delivery is retrying or parked\n", runHolon(t, "events", "retry", "--all", "--data-dir", dir))
	require.Equal(t, "1 delivery is dropped\n", runHolon(t, "events", "drop", l.Items[0].ID, "--data-dir", dir))
	alone.Stop()

	whole := start(t, dir)
	require.Eventually(t, func() bool {
		var s admin.NodeStatus
		require.NoError(t, admin.Client{Name: "n1", AdminAddr: whole.Admin}.Get(t.Context(), "/status", &s))
		for _, b := range s.Events {
			if b.Open > 0 {
				return false
			}
		}
		return true
	}, time.Minute, 10*time.Millisecond)
	require.Contains(t, runHolon(t, "events", "ls", "--state", "delivered", "--topic", "user.created", "--data-dir", dir), l.Items[1].ID)
}
