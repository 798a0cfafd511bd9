//go:build linux

package systemtest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// The IDs of the applications that the first release leaves.
const (
	// approvedApplication has a step and a job that have called the bank and will retry. Its decision waits for the outlet.
	approvedApplication = "1"
	// submittedApplication has a run that awaits a topic of its own module.
	submittedApplication = "2"
	// draftApplication has a timer, a client's stored reply, and an early signal that came through the inlet.
	draftApplication = "3"
)

const grantsProposal = `{"title":"Mural","summary":"A wall","fund_id":1,"cents":5000}`

// leaveWork begins an outage, and leaves every kind of stored work waiting. All of it belongs to one foundation, and has the context
// value "office".
func (g *grantsSite) leaveWork() {
	writeWithFolders(g.t, g.path("outage"), "")
	g.applicant.register("ada@example.com")
	g.staff.register("olga@example.com")
	g.foundation = g.staff.foundForGrants()

	for _, id := range []string{approvedApplication, submittedApplication} {
		g.applicant.expect(201, "POST", g.route("/applications"), grantsProposal)
		g.submit(id)
	}
	g.review(approvedApplication)
	g.approve(approvedApplication)
	g.draftReply = string(g.createDraft(201, grantsProposal).body)
	g.sendReference()

	want := []string{"application 3: has a reference", "award 1: the bank pays 4000", "fee 1: the bank pays 25"}
	g.await("the first release has its effects", func() bool { return len(g.effects()) >= len(want) })
	require.Equal(g.t, want, g.effects())
	g.await("the early signal is stored", func() bool { return g.countDeliveries("topic=application.reviewed&state=delivered") == 2 })
	g.await("an event is parked", func() bool { return g.countDeliveries("state=parked") == 1 })
	for _, subscriber := range []string{"audit.events", "outlet.partner"} {
		require.NotZero(g.t, g.countDeliveries("state=waiting&subscriber="+subscriber), "no event waits for %s", subscriber)
	}
}

// finishRunsAndEvents ends the outage, retries the parked event, and takes both open runs to their payouts.
func (g *grantsSite) finishRunsAndEvents() {
	require.NoError(g.t, os.Remove(g.path("outage")))
	g.node.RunCommand("events", "retry", "--topic", g.release.applicationModule+".changed", "--state", "parked", "--accept", "all")
	g.review(submittedApplication)
	g.approve(submittedApplication)
	g.awaitStatus(approvedApplication, "paid")
	g.awaitStatus(submittedApplication, "paid")
	g.awaitIdle()
}

// repeatRequests sends a client's request and a webhook again. Neither may have a second effect.
func (g *grantsSite) repeatRequests() {
	require.JSONEq(g.t, g.draftReply, string(g.createDraft(201, grantsProposal).body), "the stored reply")
	refusal := g.createDraft(422, strings.Replace(grantsProposal, "Mural", "Opera", 1))
	require.Contains(g.t, string(refusal.body), "idempotency_key_reused")
	g.sendReference()
}

// finishDraft submits the draft, which cancels its timer. Nobody reviews it, so its run needs the early signal.
func (g *grantsSite) finishDraft() {
	require.Contains(g.t, string(g.node.RunCommand("events", "due")), ".draft_idle", "the timer is gone")
	g.submit(draftApplication)
	require.NotContains(g.t, string(g.node.RunCommand("events", "due")), ".draft_idle", "Cancel has missed the timer")
	g.approve(draftApplication)
	g.awaitStatus(draftApplication, "paid")
	g.awaitIdle()
}

// requireEffects checks that all three applications have had each effect once, and no other, such as a refund.
func (g *grantsSite) requireEffects() {
	want := []string{"application 3: has a reference"}
	for _, id := range []string{approvedApplication, submittedApplication, draftApplication} {
		for _, status := range []string{"draft", "submitted", "reviewed", "approved", "paid"} {
			want = append(want, "application "+id+": audited as "+status)
		}
		want = append(want, "application "+id+": the partner is told")
		want = append(want, "award "+id+": the bank pays 4000", "award "+id+": the receipt says 4000")
		want = append(want, "fee "+id+": the bank pays 25", "fee "+id+": the receipt says 25")
	}
	slices.Sort(want)
	require.Equal(g.t, want, g.effects(), "the effects")
	payouts := string(g.staff.expect(200, "GET", g.route("/funds/1/payouts.csv"), "").body)
	require.Equal(g.t, 3, strings.Count(payouts, ",4000,"), "the payouts:\n%s", payouts)
}

// effects returns what the program and the partner have recorded, sorted.
func (g *grantsSite) effects() []string {
	recorded, err := os.ReadFile(g.path("effects"))
	require.NoError(g.t, err)
	lines := strings.TrimSpace(string(recorded) + g.partnerLog.String())
	return slices.Sorted(strings.SplitSeq(lines, "\n"))
}

func (g *grantsSite) route(path string) string { return "/orgs/" + g.foundation + path }

func (g *grantsSite) createDraft(code int, proposal string) apiResponse {
	return g.applicant.expect(code, "POST", g.route("/applications"), proposal, "Idempotency-Key", "the-draft")
}

func (g *grantsSite) submit(id string) {
	g.applicant.expect(200, "POST", g.route("/applications/"+id+"/submission"), "")
}

func (g *grantsSite) review(id string) {
	g.staff.expect(201, "POST", g.route("/applications/"+id+"/reviews"), `{"score":4,"comment":"Good"}`)
}

func (g *grantsSite) approve(id string) {
	g.awaitStatus(id, "reviewed")
	g.staff.expect(200, "POST", g.route("/applications/"+id+"/decision"), `{"granted_cents":4000}`)
}

// sendReference sends a review of the draft to the inlet, always with the same message ID.
func (g *grantsSite) sendReference() {
	const id = "reference-1"
	body := `{"id":` + draftApplication + `,"foundation":"` + g.foundation + `"}`
	now := strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, []byte(grantsWebhookKey))
	mac.Write([]byte(id + "." + now + "." + body))
	signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	referee := apiClient{t: g.t, url: g.node.URL, client: g.applicant.client}
	referee.expect(202, "POST", "/hooks/"+g.release.inlet, body, "webhook-id", id, "webhook-timestamp", now, "webhook-signature", signature)
}

// servePartner receives the outlet's events, except during the outage.
func (g *grantsSite) servePartner(w http.ResponseWriter, r *http.Request) {
	if _, err := os.Stat(g.path("outage")); err == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	var event struct{ Subject string }
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprintf(&g.partnerLog, "application %s: the partner is told\n", event.Subject)
}

func (g *grantsSite) awaitStatus(id, status string) {
	g.await("application "+id+" is "+status, func() bool {
		g.countOpenRuns() // a failed run ends the wait
		return g.applicant.expect(200, "GET", g.route("/applications/"+id), "").field(g.t, "status") == status
	})
}

func (g *grantsSite) awaitIdle() {
	g.await("all runs have ended", func() bool { return g.countOpenRuns() == 0 })
	g.node.AwaitEventsDelivered()
}

// countOpenRuns fails the test if a run is parked or undone.
func (g *grantsSite) countOpenRuns() (count int) {
	var runs struct {
		Items []struct{ Key, Status, Problem, Error string }
	}
	g.node.GetAdminJSON("/flows", &runs)
	for _, run := range runs.Items {
		if run.Status == "parked" || run.Status == "undone" {
			g.t.Fatalf("run %s is %s: %s%s\nthe effects are %q", run.Key, run.Status, run.Problem, run.Error, g.effects())
		}
		if run.Status != "done" {
			count++
		}
	}
	return count
}

func (g *grantsSite) countDeliveries(query string) int {
	var deliveries struct{ Items []json.RawMessage }
	g.node.GetAdminJSON("/events?"+query, &deliveries)
	return len(deliveries.Items)
}

// nextReport returns when the schedule of module audit runs next, under any of its names.
func (g *grantsSite) nextReport() (next time.Time) {
	g.await("the schedule has a next run", func() bool {
		var schedules struct {
			Items []struct {
				Name string
				Next time.Time
			}
		}
		g.node.GetAdminJSON("/schedules", &schedules)
		for _, s := range schedules.Items {
			if strings.HasSuffix(s.Name, "report") {
				next = s.Next
			}
		}
		return !next.IsZero()
	})
	return next
}
