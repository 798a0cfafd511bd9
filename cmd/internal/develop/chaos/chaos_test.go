package chaos

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/order"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	shop = program.Program{Name: "shop", Modules: []kernel.Module{
		{Name: "gateway", Needs: []string{"user"}},
		{Name: "user", Subscribers: []contract.Subscriber{{Name: "user.orders"}}},
		{Name: "order", Contract: contract.Contract{Topics: order.Contract.Topics}, Needs: []string{"user"}, Uses: []string{"payment"}},
		{Name: "payment", Subscribers: []contract.Subscriber{{Name: "payment.charges"}, {Name: "payment.limits"}}},
	}}
	separateNodes = modulesByNode{{"gateway"}, {"order"}, {"payment"}, {"user"}}
)

func mustSelectFaults(t *testing.T, values ...string) []fault {
	t.Helper()
	faults, err := separateNodes.selectFaults(shop.Modules, values)
	require.NoError(t, err)
	return faults
}

func TestSelectFaults(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"none":                           "none",
		"kill":                           "kill:order,kill:payment,kill:user",
		"freeze:user,freeze":             "freeze:user,freeze:order,freeze:payment",
		"cut:order":                      "cut:gateway/order,cut:order/payment,cut:order/user",
		"delay:user/gateway":             "delay:gateway/user",
		"repeat:payment":                 "repeat:payment.charges,repeat:payment.limits",
		"kill:user, reorder:user.orders": "kill:user,reorder:user.orders",
	} {
		require.Equal(t, want, faultsFlagValue(mustSelectFaults(t, strings.Split(values, ",")...)), values)
	}
	shared, err := modulesByNode{{"gateway", "order"}, {"payment", "user"}}.selectFaults(shop.Modules, []string{"kill:user", "cut:order/user"})
	require.NoError(t, err)
	require.Equal(t, "kill:payment,cut:gateway/payment", faultsFlagValue(shared))
}

func TestBadOptions(t *testing.T) {
	t.Parallel()
	blog := program.Program{Modules: shop.Modules[:1]}
	for want, o := range map[string]Options{
		"unknown kind of fault":          {Program: shop, Faults: []string{"none", "kill"}},
		"no such target; use kill:order": {Program: shop, Faults: []string{"kill:gateway"}},
		"no such target; use cut:":       {Program: shop, Faults: []string{"cut:user/user"}},
		"no target for kill":             {Program: shop, Faults: []string{"kill"}, Apart: []string{"none"}},
		"no target for any fault":        {Program: blog, Command: []string{"true"}},
		"no gateway module":              {Program: program.Program{Modules: shop.Modules[1:]}},
		"order that come with holon":     {Program: program.Program{Modules: append(shop.Modules[:2:2], kernel.Module{Name: "order"})}},
		"customers cannot use":           {Program: blog},
		`"mail": unknown module`:         {Program: shop, Optional: []string{"mail"}},
		"sh -c 'LINE'":                   {Program: shop, Command: []string{"make load"}},
		"--for must not be negative":     {Program: shop, Duration: -time.Second},
		"--rtt must be from 0 to 1s":     {Program: shop, RTT: time.Minute},
	} {
		_, err := newTestFromOptions(o)
		require.ErrorContains(t, err, want)
		_, code := exit.MessageAndCode(err)
		require.Equal(t, exit.Usage, code, want)
	}
}

func TestCommandLineHidesSecrets(t *testing.T) {
	t.Parallel()
	r, err := newTestFromOptions(Options{Program: shop, Command: []string{"true", ""}, Settings: fleet.SettingsSources{Set: []string{"backup.s3.secret_key=hunter2", "log.level=warn"}}})
	require.NoError(t, err)
	require.Equal(t, "shop chaos --seed 0 --set 'backup.s3.secret_key=***' --set log.level=warn -- true ''", r.commandLine())
}

func TestSchedule(t *testing.T) {
	t.Parallel()
	outages := slices.DeleteFunc(mustSelectFaults(t), fault.isInjectedByMiddleware)
	faultsOf := func(steps []scheduledFault) (faults []fault, total time.Duration) {
		for _, s := range steps {
			faults, total = append(faults, s.fault), total+s.pauseBefore+s.duration
		}
		return faults, total
	}
	for seed := range uint64(50) {
		long := slices.Collect(scheduleOutages(seed, outages, testDurationForFaults(outages)))
		reversed := slices.Clone(outages)
		slices.Reverse(reversed)
		require.Equal(t, long, slices.Collect(scheduleOutages(seed, reversed, testDurationForFaults(outages))), "the order of --faults does not matter")
		require.NotEqual(t, long, slices.Collect(scheduleOutages(seed+1, outages, testDurationForFaults(outages))))
		faults, _ := faultsOf(long)
		require.ElementsMatch(t, outages, faults[:len(outages)])

		minute := slices.Collect(scheduleOutages(seed, outages, time.Minute))
		require.Equal(t, long[:len(minute)], minute, "a shorter run is the start of a longer one")
		faults, total := faultsOf(minute)
		require.Subset(t, faults, mustSelectFaults(t, "kill"))
		require.Less(t, total, time.Minute)

		faults, total = faultsOf(slices.Collect(scheduleOutages(seed, mustSelectFaults(t, "cut"), time.Second)))
		require.Len(t, faults, 1)
		require.Less(t, total, time.Second)
	}
}

func TestCauseSearch(t *testing.T) {
	t.Parallel()
	with := func(all ...string) func([]string, time.Duration) bool {
		return func(faults []string, _ time.Duration) bool {
			return !slices.ContainsFunc(all, func(f string) bool { return !slices.Contains(faults, f) })
		}
	}
	tried := 0
	failing := Report{Findings: []Finding{{Kind: checkFailed}}, UntriedFaults: faultNames(mustSelectFaults(t, "restart", "cut"))}
	for _, c := range []struct {
		fails        func(faults []string, total time.Duration) bool
		faults, text string
	}{
		{with(), "none", "without any fault"},
		{with("repeat:payment.limits"), "repeat:payment.limits", "in two of two runs; likely cause: a side effect that is not safe to repeat"},
		{with("reorder:user.orders"), "reorder:user.orders", "different keys in order"},
		{with("restart:payment"), "restart:payment", "state kept in memory"}, // although only a kill has happened
		{with("kill:order", "kill:user"), "kill:order,kill:payment,kill:user", "crash"},
		{with("kill:order", "repeat:user.orders"), "", "it needs several"},
		{with("cut:order/user"), "", "it needs several"}, // a fault that has not happened is not tried
		{func(_ []string, total time.Duration) bool { return total > shortTrialDuration }, "none", "without any fault"},
		{func(faults []string, total time.Duration) bool { // a short run misses it
			return total == longTrialDuration && slices.Contains(faults, "reorder:user.orders")
		}, "reorder:user.orders", "in two of two runs"},
		{func([]string, time.Duration) bool { tried++; return tried == 3 }, faultsFlagValue(mustSelectFaults(t, "reorder")), "only one of two runs"}, // by chance
	} {
		n := failureCauseSearch{Options: Options{Program: shop, Log: io.Discard, Seed: 7, Duration: time.Minute, Check: "test -e 'a b'"}, firstReport: failing}
		n.runTrial = func(_ context.Context, faults []fault, total time.Duration) (Report, error) {
			if c.fails(faultNames(faults), total) {
				return failing, nil
			}
			return Report{Findings: []Finding{{Kind: commandFailed}, {Kind: callLoop}}}, nil // other findings do not count
		}
		cause, err := n.findCause(t.Context(), mustSelectFaults(t))
		require.NoError(t, err)
		require.Equal(t, c.faults, cause.Faults)
		require.Contains(t, cause.Text, c.text)
		if c.faults != "" {
			require.Regexp(t, `^shop chaos --seed 7 --for \d+s --faults `+c.faults+` --check 'test -e '\\''a b'\\'''$`, cause.RepeatCommand)
		}
	}
}

func TestFailureAnalyzer(t *testing.T) {
	t.Parallel()
	began := time.Now()
	request := func(second, status int, code string, calls ...string) failedRequest {
		q := httpapi.Request{Time: began.Add(time.Duration(second) * time.Second), Took: time.Second, Method: "POST", Route: "/orders", Status: status, Code: code}
		for _, call := range calls {
			fields := strings.Fields(call)
			q.Calls = append(q.Calls, callctx.Call{Caller: fields[0], Method: fields[1], Code: fields[2]})
		}
		return newFailedRequest(q)
	}
	const away, outer = "module_unavailable", "gateway order.create module_unavailable"
	for name, c := range map[string]struct {
		request  failedRequest
		optional []string
		want     string
	}{
		"a module that is needed":     {request: request(3, 503, away, "order user.get "+away, outer)},
		"named as optional":           {request(3, 503, away, "order user.get "+away, outer), []string{"user"}, "dependency user"},
		"the route's own module":      {request(3, 503, away, outer), []string{"order"}, ""},
		"only in Uses":                {request(3, 503, away, "order user.get ok", "order payment.quote "+away, outer), nil, "dependency payment"},
		"beside a canceled call":      {request(3, 503, away, "order payment.quote "+away, "order user.get canceled", outer), nil, "dependency payment"},
		"called by the surface":       {request(3, 503, away, "gateway order.create ok", "gateway payment.quote "+away), nil, "dependency payment"},
		"an error that was tolerated": {request: request(3, 503, away, "order payment.quote "+away, "order user.get "+away, outer)},
		"beside a needed module":      {request: request(3, 503, away, "order user.get "+away, "order payment.quote "+away, outer)},
		"out of time elsewhere":       {request: request(9, 504, "deadline_exceeded", "order payment.quote deadline_exceeded", outer)},
		"a refusal of its own":        {request: request(3, 503, "busy", "order payment.quote busy", "gateway order.create busy")},
		"a slow machine":              {request: request(20, 504, "deadline_exceeded", "order payment.quote deadline_exceeded", outer)},
		"a 500":                       {request(20, 500, "internal", "gateway order.create internal"), nil, "error POST /orders"},
	} {
		r := Report{Outages: []Outage{{Fault: "kill:payment", StartedAfter: 2 * time.Second, Duration: 5 * time.Second}, {Fault: "freeze:order", StartedAfter: 8 * time.Second, Duration: time.Second}}}
		meter := admin.RouteCallReport{Routes: []admin.RouteCallSummary{{Route: "POST /orders", Module: "order"}}}
		failureAnalyzer{modules: shop.Modules, placement: modulesByNode{{"gateway"}, {"order"}, {"payment", "user"}}, optionalModules: c.optional, meter: meter, began: began}.addToReport(&r, []failedRequest{c.request, c.request})
		var found []string
		for _, f := range r.Findings {
			found = append(found, f.Kind+" "+f.Subject)
		}
		require.Equal(t, c.want, strings.Join(found, ", "), name)
		require.Equal(t, 2, slices.Concat(r.FailedBetweenOutages, r.Outages[0].Failed, r.Outages[1].Failed)[0].Count, name)
	}

	r := Report{Outages: []Outage{{Fault: "restart:order"}, {Fault: "kill:user", StartedAfter: 2 * time.Second, Duration: 5 * time.Second, Requests: 30}}, RepeatCommand: "shop chaos --seed 7"}
	meter := admin.RouteCallReport{
		Loops:  []admin.RepeatedCall{{MeterEdge: admin.MeterEdge{Caller: "order", Method: "user.get"}, Text: "order calls user.get 9 times", Advice: "Get all in one call."}},
		Cycles: []admin.ModuleCallCycle{{Modules: []string{"order", "user"}, Text: "order and user call each other", Advice: "Send an event."}},
	}
	var together Report
	failureAnalyzer{placement: modulesByNode{{"gateway"}, {"order", "user"}}, meter: meter}.addToReport(&together, nil)
	require.Empty(t, together.Findings, "a loop or a cycle within one node does no harm")
	failureAnalyzer{placement: separateNodes, meter: meter, began: began}.addToReport(&r, []failedRequest{request(1, 503, away, outer), request(3, 503, away, "order user.get "+away, outer), request(9, 429, "exhausted")})
	var printed strings.Builder
	require.NoError(t, r.Print(&printed))
	require.Equal(t, `
AT    FAULT           FOR   REQUESTS  FAILED  ROUTE         ANSWER                  CALL
0.0s  restart:order   0.0s  0         0       -             -                       -
2.0s  kill:user       5.0s  30        2       POST /orders  503 module_unavailable  order → user.get
-     between faults  -     -         1       POST /orders  429 exhausted           -

2 findings:
  loop: order calls user.get 9 times. Get all in one call.
  cycle: order and user call each other. Send an event.

repeat the run with:
  shop chaos --seed 7
`, printed.String())
}

// TestStuckRuns checks that chaos resumes a run once and waits for it, unless the run only sleeps or has ended.
func TestStuckRuns(t *testing.T) {
	t.Parallel()
	for run, isStuck := range map[string]bool{
		`"status": "parked"`: true,
		`"status": "done"`:   false,

		`"status": "waiting", "steps": [{"kind": "do", "attempts": 1}]`: true,
		`"status": "waiting", "steps": [{"kind": "sleep"}]`:             false,
	} {
		ctx, giveUp := context.WithCancel(t.Context())
		var polls, resumes atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/flows/resume" {
				resumes.Add(1)
			} else if polls.Add(1) == 3 {
				giveUp()
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(`{"items": [{` + run + `}]}`)) // the client would fail
		}))
		var r Report
		reportStuckRuns(ctx, []admin.Client{{AdminAddr: node.Listener.Addr().String()}}, &r)
		giveUp()
		node.Close()
		require.Equal(t, isStuck, len(r.Findings) == 1, run)
		require.Equal(t, isStuck, resumes.Load() == 1, run)
	}
}

// TestParkedEvents checks that only an event that fails again after the faults is a finding.
func TestParkedEvents(t *testing.T) {
	t.Parallel()
	var retried atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		list := admin.EventList{
			Backlog: []admin.NodeBacklog{{BacklogStatus: admin.BacklogStatus{Module: "order", Subscriber: "payment.charges", Parked: 2}}},
			Items:   []admin.NodeEvent{{EventRow: admin.EventRow{EventHead: admin.EventHead{Topic: "order.created"}, DeliveryStatus: admin.DeliveryStatus{Reason: "no card"}}}},
		}
		if retried.CompareAndSwap(false, r.URL.Path == "/events/retry") {
			list.Backlog = append(list.Backlog, admin.NodeBacklog{BacklogStatus: admin.BacklogStatus{Module: "order", Subscriber: "user.orders", Parked: 1}})
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(list) // the client would fail
	}))
	defer node.Close()
	var r Report
	require.NoError(t, reportUndeliveredEvents(t.Context(), []admin.Client{{AdminAddr: node.Listener.Addr().String()}}, &r))
	require.Equal(t, []Finding{{eventsParked, "payment.charges", "payment.charges keeps failing on 2 events of order; the latest error, on order.created: no card"}}, r.Findings)
}
