package chaos

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
)

// gatewayRequestCapacity is how many failed requests the gateway remembers.
const gatewayRequestCapacity = 200

// failureCollector polls the gateway for the requests that fail during a chaos test.
type failureCollector struct {
	gateway admin.Client
	// seenIDs holds the IDs of the failed requests that the previous poll returned, so that no request is counted twice.
	seenIDs  map[string]bool
	requests []failedRequest
	// mayHaveMissed is true if so many requests failed between two polls that the gateway may have forgotten some.
	mayHaveMissed bool
}

// failedRequest is an HTTP request that failed during the test. failedCalls are the nested module calls that made it fail, the
// innermost first. otherUnreachableCalls are the request's other calls that got no reply.
type failedRequest struct {
	FailedRequestGroup
	began, ended                       time.Time
	reason                             string
	failedCalls, otherUnreachableCalls []callctx.Call
}

// poll fetches the requests that have failed since the previous poll.
func (f *failureCollector) poll(ctx context.Context) error {
	var list admin.RequestList
	if err := f.gateway.Get(ctx, fmt.Sprintf("/requests?kind=%s&limit=%d", httpapi.Failed, admin.MaxRows), &list); err != nil {
		return fmt.Errorf("list the failed requests: %w", err)
	}
	seen, before := make(map[string]bool, len(list.Items)), len(f.requests)
	for _, q := range list.Items {
		if seen[q.RequestID] = true; !f.seenIDs[q.RequestID] {
			f.requests = append(f.requests, newFailedRequest(q))
		}
	}
	f.seenIDs, f.mayHaveMissed = seen, f.mayHaveMissed || len(f.requests)-before >= gatewayRequestCapacity
	return nil
}

// newFailedRequest finds the calls that made a request fail, from the gateway's record of the request.
func newFailedRequest(q httpapi.Request) failedRequest {
	f := failedRequest{FailedRequestGroup: FailedRequestGroup{Route: q.Method + " " + q.Route, Status: q.Status, Code: q.Code}, began: q.Time, ended: q.Time.Add(q.Took), reason: q.Why}
	// Find the call that caused the failure, starting at the gateway. If a caller's last call failed, that call is the cause, and the
	// search continues in the called module. Canceled calls are skipped. The calls are sorted by their end time.
	caller := contract.Gateway
	for _, c := range slices.Backward(q.Calls) {
		if c.Caller != string(caller) || c.Code == "canceled" {
			continue
		}
		if c.Code == "ok" {
			break
		}
		f.failedCalls, f.Call, f.Caller = slices.Insert(f.failedCalls, 0, c), c.Method, c.Caller
		caller = contract.Caller(moduleOfMethod(c.Method))
	}
	for _, c := range q.Calls {
		if slices.Contains(unreachableCodes, c.Code) && !slices.Contains(f.failedCalls, c) {
			f.otherUnreachableCalls = append(f.otherUnreachableCalls, c)
		}
	}
	return f
}

func moduleOfMethod(method string) string {
	module, _, _ := strings.Cut(method, ".")
	return module
}

// unreachableCodes are the error codes of a call that got no reply from its module.
var unreachableCodes = []string{"module_unavailable", "service_unavailable", "peer_unavailable", "reply_lost", "outcome_unknown", "deadline_exceeded",
	"node_unreachable", "circuit_open"}

// failureAnalyzer matches each failed request to the fault that was injected at the time. It also looks for defects of the program,
// both in these requests and in the gateway's statistics of calls between modules.
type failureAnalyzer struct {
	modules   []kernel.Module
	placement modulesByNode
	// optionalModules are the modules given with --optional. While one of them is down, the routes of other modules must keep working.
	optionalModules []string
	meter           admin.RouteCallReport
	// began is when the load started. The start times of the outages are relative to it.
	began time.Time
}

// addToReport counts each failed request under the outage during which it failed, and adds the defects that it finds to the report.
func (a failureAnalyzer) addToReport(r *Report, all []failedRequest) {
	slices.SortFunc(all, func(a, b failedRequest) int {
		return cmp.Or(strings.Compare(a.Route, b.Route), a.began.Compare(b.began))
	})
	for _, f := range all {
		list, when, activeFault := &r.FailedBetweenOutages, "between faults", ""
		for i, o := range r.Outages { // a slow request may overlap two outages, and then belongs to the later one
			if f.began.Sub(a.began) <= o.StartedAfter+o.Duration && f.ended.Sub(a.began) >= o.StartedAfter {
				list, when, activeFault = &r.Outages[i].Failed, "under "+o.Fault, o.Fault
			}
		}
		at := slices.IndexFunc(*list, func(same FailedRequestGroup) bool {
			return same.Route == f.Route && same.Status == f.Status && same.Code == f.Code
		})
		if at < 0 {
			*list, at = append(*list, f.FailedRequestGroup), len(*list)
		}
		row := &(*list)[at]
		if row.Count++; len(f.failedCalls) > 1 || row.Call == "" { // only a request that the meter has measured includes the calls on other nodes
			row.Call, row.Caller = f.Call, f.Caller
		}
		if f.Status == http.StatusInternalServerError || f.Code == "panicked" {
			r.addFinding(routeFailed, f.Route, "%s failed with %d %s %s%s", f.Route, f.Status, f.Code, when, f.causeText())
		}
		if c, reason := a.findFailedOptionalCall(f, activeFault); reason != "" {
			r.addFinding(needlessDependency, moduleOfMethod(c.Method),
				"a needless hard dependency: %s failed %s because the call of %s failed, but %s; go on without its reply, or send an event",
				f.Route, when, c.Method, reason)
		}
	}
	for _, loop := range a.meter.Loops {
		if a.placement.spansNodes(loop.Caller, moduleOfMethod(loop.Method)) {
			r.addFinding(callLoop, loop.Method, "%s. %s", loop.Text, loop.Advice)
		}
	}
	for _, cycle := range a.meter.Cycles {
		if a.placement.spansNodes(cycle.Modules...) {
			r.addFinding(callCycle, strings.Join(cycle.Modules, ","), "%s. %s", cycle.Text, cycle.Advice)
		}
	}
}

// causeText returns the cause of the request's failure as ": cause", to append to a message. It returns "" if the cause is unknown.
func (f failedRequest) causeText() string {
	switch {
	case f.reason != "":
		return ": " + f.reason
	case len(f.failedCalls) > 0:
		return fmt.Sprintf(": the call of %s failed with %s", f.Call, f.failedCalls[0].Code)
	default:
		return ""
	}
}

// findFailedOptionalCall checks whether a request failed only because an optional module was unreachable during the injected fault. If
// so, it returns the call to that module, and the reason why the module is optional. Otherwise reason is empty.
func (a failureAnalyzer) findFailedOptionalCall(f failedRequest, activeFault string) (_ callctx.Call, reason string) {
	at := slices.IndexFunc(a.meter.Routes, func(r admin.RouteCallSummary) bool { return r.Route == f.Route })
	if at < 0 || f.Status < http.StatusInternalServerError || len(f.failedCalls) == 0 || !slices.Contains(unreachableCodes, f.failedCalls[0].Code) {
		return callctx.Call{}, ""
	}
	// Two cases are not defects. If the called module's node had no fault, the call may just have timed out. If a required module was
	// unreachable too, the request had to fail anyway.
	owner := a.meter.Routes[at].Module
	if kind, target, _ := strings.Cut(activeFault, ":"); !a.placement.faultMatchesTarget(fault{kind, target}, moduleOfMethod(f.failedCalls[0].Method)) ||
		slices.ContainsFunc(f.otherUnreachableCalls, func(c callctx.Call) bool { return a.reasonCallIsOptional(c, owner) == "" }) {
		return callctx.Call{}, ""
	}
	for _, c := range f.failedCalls {
		if reason := a.reasonCallIsOptional(c, owner); reason != "" {
			return c, reason
		}
	}
	return callctx.Call{}, ""
}

// reasonCallIsOptional returns the reason why an HTTP route should still succeed when the call c fails. The argument routeModule is the
// module that serves the route. The result is "" if the route is allowed to fail with the call.
func (a failureAnalyzer) reasonCallIsOptional(c callctx.Call, routeModule string) string {
	caller, called := c.Caller, moduleOfMethod(c.Method)
	// A call from a module's HTTP handler is recorded with the gateway as its caller. Attribute it to the module that serves the
	// route.
	if caller == string(contract.Gateway) && !slices.Contains(a.moduleByName(caller).Needs, called) {
		caller = routeModule
	}
	switch m := a.moduleByName(caller); {
	case called == routeModule:
	case slices.Contains(a.optionalModules, called):
		return "--optional names " + called
	case slices.Contains(m.Uses, called) && !slices.Contains(m.Needs, called):
		return fmt.Sprintf("%s declares %s only in Uses", caller, called)
	}
	return ""
}

// moduleByName returns the module with this name, or the zero Module.
func (a failureAnalyzer) moduleByName(name string) kernel.Module {
	if at := slices.IndexFunc(a.modules, func(m kernel.Module) bool { return m.Name == name }); at >= 0 {
		return a.modules[at]
	}
	return kernel.Module{}
}
