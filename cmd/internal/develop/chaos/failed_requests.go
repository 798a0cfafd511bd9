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
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/web"
)

// kept is how many failed requests the gateway keeps.
const kept = 200

// failures collects the failed requests of a run from the gateway.
type failures struct {
	gateway admin.Client
	// seen has the ids of the requests of the last look.
	seen map[string]bool
	all  []failed
	// missed says that the gateway may have dropped requests between two looks.
	missed bool
}

// failed is a request that failed. chain has the calls that failed it, the innermost first, and beside its other calls that got no reply.
type failed struct {
	Failure
	began, ended  time.Time
	why           string
	chain, beside []contract.Call
}

// look fetches the requests that have failed since the last look.
func (f *failures) look(ctx context.Context) error {
	var list admin.RequestList
	if err := f.gateway.Get(ctx, fmt.Sprintf("/requests?kind=%s&limit=%d", web.Failed, admin.MaxRows), &list); err != nil {
		return fmt.Errorf("list the failed requests: %w", err)
	}
	seen, before := make(map[string]bool, len(list.Items)), len(f.all)
	for _, q := range list.Items {
		if seen[q.RequestID] = true; !f.seen[q.RequestID] {
			f.all = append(f.all, failedOf(q))
		}
	}
	f.seen, f.missed = seen, f.missed || len(f.all)-before >= kept
	return nil
}

func failedOf(q web.Request) failed {
	f := failed{Failure: Failure{Route: q.Method + " " + q.Route, Status: q.Status, Code: q.Code}, began: q.Time, ended: q.Time.Add(q.Took), why: q.Why}
	// Calls are in the order of their ends. A call failed its caller if it was the caller's last, apart from those that were canceled for it.
	caller := contract.Gateway
	for _, c := range slices.Backward(q.Calls) {
		if c.Caller != caller || c.Code == "canceled" {
			continue
		}
		if c.Code == "ok" {
			break
		}
		f.chain, f.Call, f.Caller = slices.Insert(f.chain, 0, c), c.Method, string(c.Caller)
		caller = contract.Caller(moduleOf(c.Method))
	}
	for _, c := range q.Calls {
		if slices.Contains(unreachable, c.Code) && !slices.Contains(f.chain, c) {
			f.beside = append(f.beside, c)
		}
	}
	return f
}

func moduleOf(method string) string {
	module, _, _ := strings.Cut(method, ".")
	return module
}

// unreachable are the codes of a call that got no reply from its module.
var unreachable = []string{"module_unavailable", "service_unavailable", "peer_unavailable", "reply_lost", "outcome_unknown", "deadline_exceeded",
	"node_unreachable", "circuit_open"}

// judge sorts failed requests under their faults, and finds the defects that they and the meter show.
type judge struct {
	modules []modules.Module
	nodes   placement
	// optional are the modules that no route of another module may need.
	optional []string
	meter    admin.Meter
	// began is the time from which outages count.
	began time.Time
}

func (j judge) write(r *Report, all []failed) {
	slices.SortFunc(all, func(a, b failed) int { return cmp.Or(strings.Compare(a.Route, b.Route), a.began.Compare(b.began)) })
	for _, f := range all {
		list, when, under := &r.Calm, "between faults", ""
		for i, o := range r.Faults { // a slow request may meet two faults: it belongs to the later one
			if f.began.Sub(j.began) <= o.At+o.Lasted && f.ended.Sub(j.began) >= o.At {
				list, when, under = &r.Faults[i].Failed, "under "+o.Fault, o.Fault
			}
		}
		at := slices.IndexFunc(*list, func(same Failure) bool {
			return same.Route == f.Route && same.Status == f.Status && same.Code == f.Code
		})
		if at < 0 {
			*list, at = append(*list, f.Failure), len(*list)
		}
		row := &(*list)[at]
		if row.Count++; len(f.chain) > 1 || row.Call == "" { // only a measured request shows the calls of other nodes
			row.Call, row.Caller = f.Call, f.Caller
		}
		if f.Status == http.StatusInternalServerError || f.Code == "panicked" {
			r.add(routeFailed, f.Route, "%s failed with %d %s %s%s", f.Route, f.Status, f.Code, when, f.detail())
		}
		if c, why := j.needless(f, under); why != "" {
			r.add(needlessNeed, moduleOf(c.Method),
				"a needless hard dependency: %s failed %s because the call of %s failed, but %s; go on without its reply, or send an event",
				f.Route, when, c.Method, why)
		}
	}
	for _, loop := range j.meter.Loops {
		if j.nodes.splits(loop.Caller, moduleOf(loop.Method)) {
			r.add(callLoop, loop.Method, "%s. %s", loop.Text, loop.Advice)
		}
	}
	for _, cycle := range j.meter.Cycles {
		if j.nodes.splits(cycle.Modules...) {
			r.add(callCycle, strings.Join(cycle.Modules, ","), "%s. %s", cycle.Text, cycle.Advice)
		}
	}
}

// detail says what is known of the reason for a 500.
func (f failed) detail() string {
	switch {
	case f.why != "":
		return ": " + f.why
	case len(f.chain) > 0:
		return fmt.Sprintf(": the call of %s failed with %s", f.Call, f.chain[0].Code)
	default:
		return ""
	}
}

// needless returns the call of an optional module for which a request failed under a fault, and why that module is optional.
func (j judge) needless(f failed, under string) (_ contract.Call, why string) {
	at := slices.IndexFunc(j.meter.Routes, func(r admin.MeterRoute) bool { return r.Route == f.Route })
	if at < 0 || f.Status < http.StatusInternalServerError || len(f.chain) == 0 || !slices.Contains(unreachable, f.chain[0].Code) {
		return contract.Call{}, ""
	}
	// A call of a node without the fault may only have run out of time. If a needed module was away too, the request had to fail anyway.
	owner := j.meter.Routes[at].Module
	if kind, target, _ := strings.Cut(under, ":"); !j.nodes.matches(fault{kind, target}, moduleOf(f.chain[0].Method)) ||
		slices.ContainsFunc(f.beside, func(c contract.Call) bool { return j.whyOptional(c, owner) == "" }) {
		return contract.Call{}, ""
	}
	for _, c := range f.chain {
		if why := j.whyOptional(c, owner); why != "" {
			return c, why
		}
	}
	return contract.Call{}, ""
}

// whyOptional returns "" if a route of the module owner may need this call.
func (j judge) whyOptional(c contract.Call, owner string) string {
	caller, called := string(c.Caller), moduleOf(c.Method)
	if c.Caller == contract.Gateway && !slices.Contains(j.module(caller).Needs, called) { // a module's Surface calls as the gateway
		caller = owner
	}
	switch m := j.module(caller); {
	case called == owner:
	case slices.Contains(j.optional, called):
		return "--optional names " + called
	case slices.Contains(m.Uses, called) && !slices.Contains(m.Needs, called):
		return fmt.Sprintf("%s declares %s only in Uses", caller, called)
	}
	return ""
}

func (j judge) module(name string) modules.Module {
	if at := slices.IndexFunc(j.modules, func(m modules.Module) bool { return m.Name == name }); at >= 0 {
		return j.modules[at]
	}
	return modules.Module{}
}
