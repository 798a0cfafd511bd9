package livemap

import (
	"time"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/work/failingwork"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
)

// CounterCollector reads the traffic counters of the local node.
type CounterCollector struct {
	Node    modules.Node
	Uptime  func() time.Duration
	Calls   *dispatch.Dispatcher
	Events  func() *delivery.Admin
	Brokers func() admin.Brokers
	Guards  *balance.Guards
	// Host runs the node's modules. The field may be nil.
	Host *kernel.Host
	// StartedAfterCrash is true if the node's previous process ended without an orderly stop.
	StartedAfterCrash bool
	// Moves returns the unfinished moves of modules to and from this node. The field may be nil.
	Moves func() []admin.Move
	// API and Routes are nil if the node has no gateway.
	API    *httpapi.API
	Routes *edge.Routes
}

// Collect returns the node's totals since its start. It only reads memory, because every node may be polled each second.
func (c *CounterCollector) Collect() admin.NodeCounters {
	p := admin.NodeCounters{Boot: c.Node.Boot, Uptime: c.Uptime(), Brokers: c.Brokers(), Pulled: admin.ListPulledCanaryVersions(c.Guards.States())}
	p.StartedAfterCrash = c.StartedAfterCrash
	p.DiskProblems = c.diskProblems()
	backlog := c.Events().LastBacklog()
	if c.Host != nil {
		p.ParkedRuns = c.Host.Flows().Parked()
		p.FailingWork = admin.ListFailingWork(c.Host.FailingWork(), admin.BacklogStatuses(backlog))
		p.FailingRuns = countFailingRuns(p.FailingWork)
		for _, s := range c.Host.FailedSchedules() {
			p.FailedSchedules = append(p.FailedSchedules, admin.NewFailedSchedule(s))
		}
	}
	if c.Moves != nil {
		p.Moves = c.Moves()
	}
	if c.API != nil {
		for _, count := range c.API.Counts() {
			p.Requests, p.Errors = p.Requests+count.Requests, p.Errors+count.Errors
		}
	}
	for _, t := range c.Calls.Traffic() {
		if t.Caller != contract.Node { // the nodes' own calls, such as these polls, are not shown
			p.Calls = append(p.Calls, admin.CallCount{
				Caller: string(t.Caller), Module: t.Module, Remote: t.Remote, Calls: t.Calls, Failed: t.Failed, Took: t.Took, Waiting: t.Waiting,
			})
		}
	}
	for _, l := range c.Calls.Loads() {
		p.RemoteCalls = append(p.RemoteCalls, admin.RemoteCallCount{Module: l.Module, Node: l.Node, Calls: l.Calls})
	}
	c.addProxiedRequests(&p)
	for _, t := range c.Events().Traffic() {
		if t.Delivered > 0 || t.Open > 0 || t.Parked > 0 {
			counted := findOrZero(backlog, func(b delivery.ModuleBacklog) bool { return b.Module == t.Module && b.Subscriber == t.Subscriber })
			p.Events = append(p.Events, admin.EventCount{
				Module: t.Module, Subscriber: t.Subscriber, Delivered: t.Delivered, Open: t.Open, Parked: t.Parked, Oldest: t.Oldest,
				Failing: min(counted.Retrying, t.Open), // Open may be newer than the count
			})
		}
	}
	return p
}

func countFailingRuns(all []failingwork.Work) (byModule map[string]int) {
	for _, w := range all {
		if w.Kind == failingwork.Runs {
			byModule = addCount(byModule, w.Module, w.Count)
		}
	}
	return byModule
}

// diskProblems returns the problems of the first module that has any, because all modules share the data dir's disk.
func (c *CounterCollector) diskProblems() []string {
	for _, d := range c.Events().Disks() {
		if problems := admin.DescribeDiskProblems(d); problems != nil && !d.Elsewhere {
			return problems
		}
	}
	return nil
}

// addProxiedRequests counts the requests that the gateway proxied to plain modules, which are only an http.Handler. They are recorded
// as calls from the gateway, both in total and per target node. These requests bypass RPC, so the call counters miss them.
func (c *CounterCollector) addProxiedRequests(counters *admin.NodeCounters) {
	if c.Routes == nil {
		return
	}
	for _, h := range c.Routes.Handled() {
		counters.Calls = append(counters.Calls, admin.CallCount{
			Caller: string(contract.Gateway), Module: h.Module, Remote: true, Calls: h.Requests, Failed: h.Errors, Took: h.Took,
		})
		here := h.Requests
		for node, calls := range h.Elsewhere {
			here -= min(calls, here)
			counters.RemoteCalls = append(counters.RemoteCalls, admin.RemoteCallCount{Module: h.Module, Node: node, Calls: calls})
		}
		if here > 0 {
			counters.RemoteCalls = append(counters.RemoteCalls, admin.RemoteCallCount{Module: h.Module, Node: c.Node.Name, Calls: here})
		}
	}
}
