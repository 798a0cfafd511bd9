package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/develop/chaos/inject"
	"holon/cmd/internal/process/fleet"
	"holon/transport/runtime/wake"
)

// chaosTest is one chaos test: it starts fresh nodes, sends load, and injects faults. Options.Log receives its progress and the output of
// the user's commands.
type chaosTest struct {
	Options
	placement modulesByNode
	settings  *fleet.Settings
	faults    []fault
	// warnings receives errors from removing the test's nodes and files. They do not go to Options.Log, because that output is
	// discarded when a test is repeated.
	warnings io.Writer

	fleet *fleet.Fleet
	began time.Time
	// hadTraffic is true if a request or an event occurred during an injected outage. In a test without outages, any traffic during
	// the load counts.
	hadTraffic bool
}

// execute starts the nodes, runs the load under the faults, and removes the nodes again.
func (r *chaosTest) execute(ctx context.Context) (report Report, err error) {
	inNodeFaults := faultNames(slices.DeleteFunc(slices.Clone(r.faults), func(f fault) bool { return !f.isInjectedByMiddleware() }))
	report = Report{Seed: r.Seed, Nodes: r.placement, InNodeFaults: inNodeFaults, Outages: []Outage{}, FailedBetweenOutages: []FailedRequestGroup{}, UntriedFaults: []string{}, Findings: []Finding{}}
	r.fleet, err = fleet.New(fleet.Options{
		Program: r.Program, Env: r.Env, Settings: r.settings, Placement: r.placement, LinkFaults: true, RTT: r.RTT, NodeArgs: []string{inject.FormatFaultsFlag(r.Seed, inNodeFaults)},
	})
	if err != nil {
		return report, err
	}
	defer func() {
		if closeErr := r.fleet.Close(); closeErr != nil {
			fmt.Fprintln(r.warnings, "chaos could not clean up:", closeErr)
		}
	}()
	if err := r.fleet.Start(ctx); err != nil {
		return report, err
	}
	if err := awaitAllNodesReady(ctx, r.adminClients()); err != nil {
		return report, err
	}
	collector := &failureCollector{gateway: r.fleet.GatewayClient()}
	err = r.runWhileCollectingFailures(ctx, collector, func(ctx context.Context) error { return r.runLoadAndChecks(ctx, &report) })
	nodeErr, isNodeErr := errors.AsType[*nodeError](err)
	if isNodeErr && ctx.Err() == nil {
		report.addFinding(nodeFailed, nodeErr.node, "%v", nodeErr)
	} else if err != nil {
		return report, err
	}
	for _, f := range r.outageFaults() {
		if !slices.ContainsFunc(report.Outages, func(o Outage) bool { return o.Fault == f.String() }) {
			report.UntriedFaults = append(report.UntriedFaults, f.String())
		}
	}
	analyzer := failureAnalyzer{modules: r.Program.Modules, placement: r.placement, optionalModules: r.Optional, began: r.began}
	if err := errors.Join(collector.poll(ctx), r.fleet.GatewayClient().Get(ctx, "/meter", &analyzer.meter)); err != nil && !isNodeErr {
		return report, err
	}
	analyzer.addToReport(&report, collector.requests)
	report.Incomplete = collector.mayHaveMissed
	return report, r.reportUnprovedPrincipals(&report)
}

// unprovedPrincipalPattern matches the warnings of package rpc about a call for a user that no gateway has authenticated.
var unprovedPrincipalPattern = regexp.MustCompile(`principal does not come from a gateway.* method=(\S+) caller=(\S+) hint="(.*?)"`)

// reportUnprovedPrincipals adds a finding for each method with a call that a real cluster would refuse. The test's nodes admit such a
// call, because they share a machine, so only their logs show it.
func (r *chaosTest) reportUnprovedPrincipals(report *Report) error {
	for _, n := range r.fleet.Nodes {
		log, err := os.ReadFile(n.LogFile())
		if err != nil {
			return err
		}
		for _, m := range unprovedPrincipalPattern.FindAllSubmatch(log, -1) {
			report.addFinding(unprovedPrincipal, string(m[1]),
				"a cluster with a secret refuses the call of %s by %s, whose principal does not come from a gateway; %s", m[1], m[2], m[3])
		}
	}
	return nil
}

// outageFaults returns the test's temporary faults of nodes and the network, which are injected one at a time.
func (r *chaosTest) outageFaults() []fault {
	return slices.DeleteFunc(slices.Clone(r.faults), fault.isInjectedByMiddleware)
}

// trafficSnapshot shows how much traffic the program has had so far. Two snapshots differ if a request or an event came between them.
type trafficSnapshot struct {
	requests      uint64
	newestEventID string
}

func (r *chaosTest) readTrafficSnapshot(ctx context.Context) (t trafficSnapshot, _ error) {
	var meter admin.RouteCallReport
	var events admin.EventList
	err := retry(ctx, func() error { // a gateway under a heavy load may be slow
		return errors.Join(r.fleet.GatewayClient().Get(ctx, "/meter", &meter), r.fleet.GatewayClient().Get(ctx, "/events/cluster?limit=1", &events))
	})
	for _, route := range meter.Routes {
		t.requests += route.Requests
	}
	if len(events.Items) > 0 {
		t.newestEventID = events.Items[0].ID
	}
	return t, err
}

// countRequestsDuring calls the function work, and returns how many requests the gateway responded to meanwhile. It sets hadTraffic if
// there was any request or event.
func (r *chaosTest) countRequestsDuring(ctx context.Context, work func() error) (requests uint64, _ error) {
	before, err := r.readTrafficSnapshot(ctx)
	if err == nil {
		err = work()
	}
	if err != nil {
		return 0, err
	}
	after, err := r.readTrafficSnapshot(ctx)
	r.hadTraffic = r.hadTraffic || after != before
	return after.requests - before.requests, err
}

// runWhileCollectingFailures calls the function work, and meanwhile collects the requests that fail. If a node crashes, it cancels
// that call and returns a nodeError.
func (r *chaosTest) runWhileCollectingFailures(ctx context.Context, collector *failureCollector, work func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		wake.Every(ctx, 2*pollInterval, func(ctx context.Context) {
			_ = collector.poll(ctx) // the next poll makes up for a failed one, and execute checks the error of the last poll
			if len(r.fleet.Crashes()) > 0 {
				stop()
			}
		})
	})
	err := work(ctx)
	stop()
	watcher.Wait()
	if crashes := r.fleet.Crashes(); len(crashes) > 0 {
		return &nodeError{crashes[0].Node, fmt.Sprintf("ended by itself (%s); its log ends with:\n%s", crashes[0].ExitStatus, crashes[0].LogTail)}
	}
	return err
}

// runLoadAndChecks sends the load while it injects the faults. It then waits until all events are delivered, and checks the program's
// data.
func (r *chaosTest) runLoadAndChecks(ctx context.Context, report *Report) error {
	userCommands, err := newCommandLoadGenerator(r.Options, r.fleet)
	if err != nil {
		return err
	}
	var l loadGenerator = userCommands
	if len(r.Command) == 0 {
		if l, err = newCustomerLoadGenerator(ctx, r.fleet); err != nil {
			return err
		}
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	loadCtx, endLoad := context.WithCancel(ctx) // the end of the load ends the faults, and the end of the faults ends the load
	var injecting sync.WaitGroup
	r.began = time.Now()
	injecting.Go(func() {
		defer endLoad()
		if err := r.injectOutages(ctx, loadCtx, &report.Outages); err != nil {
			abort(err)
		}
	})
	if send := func() error { return l.sendRequests(ctx, loadCtx, report) }; len(r.outageFaults()) > 0 {
		err = send()
	} else {
		_, err = r.countRequestsDuring(ctx, send)
	}
	endLoad()
	injecting.Wait()
	if err != nil || ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	r.logProgress("waiting for events, then checking")
	reportStuckRuns(ctx, r.adminClients(), report)
	if err := reportUndeliveredEvents(ctx, r.adminClients(), report); err != nil {
		return err
	}
	if l != loadGenerator(userCommands) {
		err = l.verifyData(ctx, report)
	}
	return errors.Join(err, userCommands.verifyData(ctx, report))
}

// injectOutages injects the scheduled faults one at a time, until the test's time is over or loadCtx ends. After each fault it waits
// until all nodes are ready.
func (r *chaosTest) injectOutages(ctx, loadCtx context.Context, outages *[]Outage) error {
	remaining := r.Duration
	for s := range scheduleOutages(r.Seed, r.outageFaults(), r.Duration) {
		if !sleep(loadCtx, s.pauseBefore) {
			return nil
		}
		remaining -= s.pauseBefore + s.duration
		o := Outage{Fault: s.String(), Failed: []FailedRequestGroup{}}
		requests, err := r.countRequestsDuring(ctx, func() error {
			o.StartedAfter = time.Since(r.began)
			defer func() { o.Duration = time.Since(r.began) - o.StartedAfter }()
			r.logProgress(o.Fault)
			if err := r.applyFault(ctx, loadCtx, s); err != nil {
				return err
			}
			return awaitAllNodesReady(ctx, r.adminClients())
		})
		o.Requests = requests
		if *outages = append(*outages, o); err != nil {
			return err
		}
	}
	if r.Duration == 0 {
		<-loadCtx.Done()
	}
	if sleep(loadCtx, remaining) {
		r.logProgress("the time is over, waiting for the load to end")
	}
	return nil
}

// applyFault starts one outage, waits for its duration, and ends it.
func (r *chaosTest) applyFault(ctx, loadCtx context.Context, s scheduledFault) (err error) {
	ends := strings.Split(s.target, "/")
	a, b := r.fleet.Nodes[r.placement.nodeIndex(ends[0])], r.fleet.Nodes[r.placement.nodeIndex(ends[len(ends)-1])]
	end := time.Now().Add(s.duration)
	switch s.kind {
	case restartFault:
		if err = a.Stop(ctx); err == nil {
			err = a.Start(ctx)
		}
	case killFault:
		a.Kill()
	case freezeFault:
		err = a.Process().Freeze()
	case cutFault:
		r.fleet.CutNetwork(a, b)
	case delayFault:
		r.fleet.DelayNetwork(a, b, r.RTT+s.rtt)
	}
	sleep(loadCtx, time.Until(end))
	r.fleet.RestoreNetwork()
	_ = a.Process().Thaw() // the process may have been killed
	if err = errors.Join(err, ctx.Err()); err == nil && s.kind == killFault {
		err = a.Start(ctx)
	}
	if err != nil {
		return &nodeError{a.Name, fmt.Sprintf("failed during the fault %s: %v", s.fault, err)}
	}
	return nil
}

func (r *chaosTest) adminClients() (all []admin.Client) {
	for _, n := range r.fleet.Nodes {
		t, _ := n.AdminClient()
		all = append(all, t)
	}
	return all
}

func (r *chaosTest) logProgress(message string) {
	fmt.Fprintf(r.Log, "chaos %6s  %s\n", formatSeconds(time.Since(r.began)), message)
}
