package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/develop/chaos/inject"
	"holon/cmd/internal/process/fleet"
	"holon/transport/wake"
)

// run is one run on fresh nodes. Options.Log gets its progress and the output of the commands.
type run struct {
	Options
	nodes    placement
	settings *fleet.Settings
	faults   []fault
	// warnings is the Log of the first run. It is told what a run leaves behind, also after Ctrl-C.
	warnings io.Writer

	fleet *fleet.Fleet
	began time.Time
	// met says that the program had traffic during an outage, or at all if the run has no outages.
	met bool
}

// make starts the nodes, makes the run, and removes the nodes.
func (r *run) make(ctx context.Context) (report Report, err error) {
	within := names(slices.DeleteFunc(slices.Clone(r.faults), func(f fault) bool { return !f.isInside() }))
	report = Report{Seed: r.Seed, Nodes: r.nodes, Inside: within, Faults: []Outage{}, Calm: []Failure{}, Untried: []string{}, Findings: []Finding{}}
	r.fleet, err = fleet.New(fleet.Options{
		Program: r.Program, Env: r.Env, Settings: r.settings, Placement: r.nodes, Links: true, RTT: r.RTT, Args: []string{inject.Arg(r.Seed, within)},
	})
	if err != nil {
		return report, err
	}
	defer func() {
		if left := r.fleet.Close(); left != nil {
			fmt.Fprintln(r.warnings, "chaos could not clean up:", left)
		}
	}()
	if err := r.fleet.Start(ctx); err != nil {
		return report, err
	}
	if err := awaitNodes(ctx, r.targets()); err != nil {
		return report, err
	}
	failed := &failures{gateway: r.fleet.Edge()}
	err = r.watching(ctx, failed, func(ctx context.Context) error { return r.exercise(ctx, &report) })
	broken, isBroken := errors.AsType[*nodeError](err)
	if isBroken && ctx.Err() == nil {
		report.add(nodeFailed, broken.node, "%v", broken)
	} else if err != nil {
		return report, err
	}
	for _, f := range r.outages() {
		if !slices.ContainsFunc(report.Faults, func(o Outage) bool { return o.Fault == f.String() }) {
			report.Untried = append(report.Untried, f.String())
		}
	}
	j := judge{modules: r.Program.Modules, nodes: r.nodes, optional: r.Optional, began: r.began}
	if err := errors.Join(failed.look(ctx), r.fleet.Edge().Get(ctx, "/meter", &j.meter)); err != nil && !isBroken {
		return report, err
	}
	j.write(&report, failed.all)
	report.Incomplete = failed.missed
	return report, nil
}

// outages are the faults that happen one at a time.
func (r *run) outages() []fault { return slices.DeleteFunc(slices.Clone(r.faults), fault.isInside) }

// traffic is how many requests the gateway has answered, and the id of the newest event.
type traffic struct {
	requests uint64
	event    string
}

func (r *run) traffic(ctx context.Context) (t traffic, _ error) {
	var meter admin.Meter
	var events admin.EventList
	err := retry(ctx, func() error { // a gateway under a heavy load may be slow
		return errors.Join(r.fleet.Edge().Get(ctx, "/meter", &meter), r.fleet.Edge().Get(ctx, "/events/cluster?limit=1", &events))
	})
	for _, route := range meter.Routes {
		t.requests += route.Requests
	}
	if len(events.Items) > 0 {
		t.event = events.Items[0].ID
	}
	return t, err
}

// meet runs work, and returns how many requests were answered meanwhile. It sets met if there was any traffic.
func (r *run) meet(ctx context.Context, work func() error) (requests uint64, _ error) {
	before, err := r.traffic(ctx)
	if err == nil {
		err = work()
	}
	if err != nil {
		return 0, err
	}
	after, err := r.traffic(ctx)
	r.met = r.met || after != before
	return after.requests - before.requests, err
}

// watching collects failed requests while work runs. It ends the work with a nodeError if a node ends by itself.
func (r *run) watching(ctx context.Context, failed *failures, work func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		wake.Every(ctx, 2*pollEvery, func(ctx context.Context) {
			_ = failed.look(ctx) // the next look makes up for it, and the last one is checked
			if len(r.fleet.Crashes()) > 0 {
				stop()
			}
		})
	})
	err := work(ctx)
	stop()
	watcher.Wait()
	if crashes := r.fleet.Crashes(); len(crashes) > 0 {
		return &nodeError{crashes[0].Node, fmt.Sprintf("ended by itself (%s); its log ends with:\n%s", crashes[0].How, crashes[0].Log)}
	}
	return err
}

// exercise runs the load under the faults, waits for events, and runs the checks.
func (r *run) exercise(ctx context.Context, report *Report) error {
	own, err := newCommands(r.Options, r.fleet)
	if err != nil {
		return err
	}
	var l load = own
	if len(r.Command) == 0 {
		if l, err = newCustomers(ctx, r.fleet); err != nil {
			return err
		}
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	open, shut := context.WithCancel(ctx) // the end of the load ends the faults, and the end of the faults ends the load
	var injecting sync.WaitGroup
	r.began = time.Now()
	injecting.Go(func() {
		defer shut()
		if err := r.inject(ctx, open, &report.Faults); err != nil {
			abort(err)
		}
	})
	if drive := func() error { return l.drive(ctx, open, report) }; len(r.outages()) > 0 {
		err = drive()
	} else {
		_, err = r.meet(ctx, drive)
	}
	shut()
	injecting.Wait()
	if err != nil || ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	r.say("waiting for events, then checking")
	if err := settleEvents(ctx, r.targets(), report); err != nil {
		return err
	}
	if l != load(own) {
		err = l.check(ctx, report)
	}
	return errors.Join(err, own.check(ctx, report))
}

// inject follows the plan until it is over or open ends. It leaves all nodes ready.
func (r *run) inject(ctx, open context.Context, done *[]Outage) error {
	left := r.For
	for s := range plan(r.Seed, r.outages(), r.For) {
		if !sleep(open, s.calm) {
			return nil
		}
		left -= s.calm + s.lasts
		o := Outage{Fault: s.String(), Failed: []Failure{}}
		requests, err := r.meet(ctx, func() error {
			o.At = time.Since(r.began)
			defer func() { o.Lasted = time.Since(r.began) - o.At }()
			r.say(o.Fault)
			if err := r.strike(ctx, open, s); err != nil {
				return err
			}
			return awaitNodes(ctx, r.targets())
		})
		o.Requests = requests
		if *done = append(*done, o); err != nil {
			return err
		}
	}
	if r.For == 0 {
		<-open.Done()
	}
	if sleep(open, left) {
		r.say("the time is over, waiting for the load to end")
	}
	return nil
}

// strike makes one fault, waits for its end, and heals it.
func (r *run) strike(ctx, open context.Context, s step) (err error) {
	ends := strings.Split(s.target, "/")
	a, b := r.fleet.Nodes[r.nodes.index(ends[0])], r.fleet.Nodes[r.nodes.index(ends[len(ends)-1])]
	end := time.Now().Add(s.lasts)
	switch s.kind {
	case restart:
		if err = a.Stop(ctx); err == nil {
			err = a.Start(ctx)
		}
	case kill:
		a.Kill()
	case freeze:
		err = a.Process().Freeze()
	case cut:
		r.fleet.Cut(a, b)
	case delay:
		r.fleet.Delay(a, b, r.RTT+s.rtt)
	}
	sleep(open, time.Until(end))
	r.fleet.Heal()
	_ = a.Process().Thaw() // the process may have been killed
	if err = errors.Join(err, ctx.Err()); err == nil && s.kind == kill {
		err = a.Start(ctx)
	}
	if err != nil {
		return &nodeError{a.Name, fmt.Sprintf("failed at %s: %v", s.fault, err)}
	}
	return nil
}

func (r *run) targets() (all []admin.Client) {
	for _, n := range r.fleet.Nodes {
		t, _ := n.Target()
		all = append(all, t)
	}
	return all
}

func (r *run) say(what string) {
	fmt.Fprintf(r.Log, "chaos %6s  %s\n", seconds(time.Since(r.began)), what)
}
