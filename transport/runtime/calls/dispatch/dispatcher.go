package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/tracedetail"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// # Wiring
//
// Each node has one [Dispatcher], which keeps a slot for each method (slot.go). A module puts its [Handler] values into the slots with
// [Dispatcher.Register], and activates them with [Dispatcher.Serve]. A generated client calls [Bind] once for each method, with the [Link]
// that names its module. Bind looks up the slot, the permission and the metrics, and returns the function that makes the calls. boundCall
// (call.go) describes a call in the same process, and invokeRemote (call_remote.go) a call to another node.
//
// # While a module restarts
//
// The Dispatcher outlives each run of a module. A run goes through Register, Serve and [Dispatcher.Unregister], and the functions that
// callers have bound reach the handlers of the next run.
//
// Unregister withdraws the handlers and waits for the running calls (see handlerHolder). The cost is one more atomic addition in each
// call. A call that outlasts the wait is not canceled, and the next Unregister waits for it too. So a call that never returns delays
// every later restart of its module by 10 s.
//
// Between two runs, callers see the following:
//
//   - A caller on the same node calls another instance, or waits. It continues as soon as the module serves again.
//   - A caller on another node gets a "not begun" error, and then calls another instance or waits. It tries again every 50 ms.
//   - The gateway does the same for a module that is an http.Handler. It tries again every 250 ms if gossip shows the module as stopped
//     or draining.
//   - A caller that names the node ([BindAt]) gets Unavailable at once.
//
// None of this depends on gossip. A stopped module stays in the handshake and in the instancer, where it is chosen last, and its
// refusals do not count towards ejection. When a module moves, waiting calls continue as soon as their node learns of the new instance,
// and at once on the target node.

// Params are the parameters of New.
type Params struct {
	// Strict gives local calls the results that they would have in a cluster with a secret, and with a node for each module.
	Strict bool
	Log    *slog.Logger
	// Remote sends calls to other nodes. It is nil on a node that runs alone.
	Remote *Remote
	// Tracer creates the spans of calls from other nodes. It may be nil.
	Tracer trace.TracerProvider
	// Grants and Allows list, by method name, further callers that the program permits beyond those in the method's contract. A caller
	// in Grants calls under its own module's identity. A caller in Allows calls on behalf of the current user.
	Grants, Allows map[string][]contract.Caller
	// Metrics registers the metrics of calls. Two dispatchers cannot share a registerer.
	Metrics prometheus.Registerer
	// Reclassify gets each error of a method that would be Internal. It returns another error for the caller if the request was at fault,
	// and otherwise nil. The field may be nil.
	Reclassify func(error) *status.Error
}

// Dispatcher connects the callers of a node to the handlers of its modules. Each node has one. It is safe for concurrent use: while
// calls are running, a module may go through Register, Serve and Unregister any number of times, and callers may Bind.
type Dispatcher struct {
	strict     bool
	reclassify func(error) *status.Error

	log     *slog.Logger
	metrics *metrics
	remote  *Remote
	tracer  trace.Tracer
	// tracesAll is true if the node keeps its requests, and so needs a span even if the trace is not sampled.
	tracesAll bool
	grants    map[string][]contract.Caller
	allows    map[string][]contract.Caller
	// epoch is when the dispatcher was created. The method elapsed measures from this time.
	epoch time.Time
	// fieldCheckers holds the *fieldChecker of each module.
	fieldCheckers sync.Map

	// mu guards slots, withdrawn and bindErrors. A local call does not take it.
	mu    sync.RWMutex
	slots map[string]untypedSlot
	// servingChanged is signaled when a module starts or stops taking calls on this node.
	servingChanged wake.Signal
	// callReturned is signaled when a call returns from a module that no longer takes new calls. Hold and Unregister wait for it.
	callReturned wake.Signal
	// withdrawn has a channel for each module that takes calls. The channel is closed when the module stops taking them.
	withdrawn map[string]chan struct{}
	// bindErrors holds an error for each method that callers have described in conflicting ways, such as with different types. Bind
	// finds these conflicts but cannot return an error, so Register reports them.
	bindErrors map[string]error
}

// New returns a dispatcher without handlers.
func New(p Params) (*Dispatcher, error) {
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register call metrics: %w", err)
	}
	d := &Dispatcher{
		strict: p.Strict, reclassify: p.Reclassify,
		log: p.Log, metrics: m, remote: p.Remote, epoch: time.Now(), slots: make(map[string]untypedSlot),
		grants: p.Grants, allows: p.Allows, bindErrors: make(map[string]error), withdrawn: make(map[string]chan struct{}),
	}
	if p.Tracer != nil {
		d.tracer, d.tracesAll = p.Tracer.Tracer(tracerName), tracedetail.Enabled(p.Tracer)
	}
	return d, nil
}

// Link is the handle through which one module calls other modules. It holds the dispatcher and the caller's name. Each generated
// client is built from a Link at start-up, so a call cannot claim to come from another module.
type Link struct {
	d          *Dispatcher
	caller     contract.Caller
	forAnyUser bool
}

// For returns a handle whose calls are all made in the name of caller.
func (d *Dispatcher) For(caller contract.Caller) Link { return Link{d: d, caller: caller} }

// ForAnyUser returns a handle that Params.Strict lets call for any user, like the gateway's. It is for package modulestest, and has no
// effect on other nodes.
func (l Link) ForAnyUser() Link { return Link{l.d, l.caller, true} }

// Withdrawn returns a channel that is closed when the module that owns this Link stops taking calls on this node, because it restarts,
// moves or stops.
//
// A handler that waits for a long time, such as a long poll, should return then, because the module cannot stop until its calls have
// returned. Call Withdrawn again in each call: the module gets a new channel each time it starts.
func (l Link) Withdrawn() <-chan struct{} {
	l.d.mu.RLock()
	defer l.d.mu.RUnlock()
	withdrawn := l.d.withdrawn[string(l.caller)]
	if withdrawn == nil {
		withdrawn = make(chan struct{})
		close(withdrawn)
	}
	return withdrawn
}

// Register installs a module's handlers, and checks that they match the methods of its contract exactly. The handlers receive calls
// only between Serve and Withdraw.
func (d *Dispatcher) Register(c contract.Contract, handlers ...Handler) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for _, method := range slices.Sorted(maps.Keys(d.bindErrors)) {
		errs = append(errs, d.bindErrors[method])
	}
	declared := make(map[string]contract.Info, len(c.Methods))
	for _, info := range c.Infos() {
		if _, twice := declared[info.Name]; twice {
			errs = append(errs, fmt.Errorf("module %q declares %q twice: a method that changes in a new major version needs a new name", c.Module, info.Name))
		}
		declared[info.Name] = info
	}
	handled := make(map[string]bool, len(handlers))
	for _, h := range handlers {
		info, known := declared[h.info.Name]
		switch {
		case h.info.Module() != c.Module || !known:
			errs = append(errs, fmt.Errorf("module %q handles %q, which is not in its contract", c.Module, h.info.Name))
		case handled[info.Name]:
			errs = append(errs, fmt.Errorf("module %q handles %q twice", c.Module, info.Name))
		default:
			handled[info.Name] = true
			errs = append(errs, checkSameMethod(info, h.info), validateMethodTypes(h.info), h.install(d))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if !handled[name] {
			errs = append(errs, fmt.Errorf("module %q declares %q but has no handler for it: pass one to modules.Serve", c.Module, name))
		}
	}
	return errors.Join(errs...)
}

// validateMethodTypes returns an error if a method's request or reply cannot be sent to another node unchanged.
func validateMethodTypes(info contract.Info) error {
	return errors.Join(
		plain.Validate(info.Name+" request", info.Req),
		plain.Validate(info.Name+" reply", info.Resp))
}

// Offered lists the methods that this node has handlers for, to be sent in the handshake with other nodes.
//
// A module has one entry for each major version of its contract. The oldest comes first, because nodes of the first release read only
// the first entry. Unregistered modules are included: a peer reads the list only when it connects, and must be able to call them after
// their restart.
func (d *Dispatcher) Offered(contracts []contract.Contract) []wire.Module {
	byModule := make(map[string][]string)
	d.mu.RLock()
	for name, s := range d.slots {
		if s.wasEverRegistered() {
			byModule[moduleOf(name)] = append(byModule[moduleOf(name)], name)
		}
	}
	d.mu.RUnlock()
	out := make([]wire.Module, 0, len(byModule))
	for _, c := range contracts {
		handled := byModule[c.Module]
		if handled == nil {
			continue
		}
		slices.Sort(handled)
		majors := majorVersionsByMethod(c)
		digest := shape.Digest(shape.CallsOf(c))
		for _, version := range c.Majors() {
			methods := slices.DeleteFunc(slices.Clone(handled), func(name string) bool {
				return majors[name] != nil && !slices.Contains(majors[name], version.Major) // a raw handler is listed in every major version
			})
			out = append(out, wire.Module{Name: c.Module, Major: version.Major, Digest: digest, Methods: methods})
		}
	}
	return out
}

// majorVersionsByMethod returns the major versions that have each method of a contract.
func majorVersionsByMethod(c contract.Contract) map[string][]int {
	majors := make(map[string][]int, len(c.Methods))
	for _, version := range c.Majors() {
		for _, m := range version.Methods {
			majors[m.Info().Name] = append(majors[m.Info().Name], version.Major)
		}
	}
	return majors
}

// Serve lets calls reach the registered handlers of a module.
func (d *Dispatcher) Serve(module string) { d.setServing(module, true, untypedSlot.startServing) }

// Withdraw stops new calls from reaching a module's handlers. They are treated as if the module did not run on this node. Running
// calls continue.
func (d *Dispatcher) Withdraw(module string) { d.setServing(module, false, untypedSlot.stopServing) }

// Hold stops new calls to a module, and waits until its running calls have returned. If ctx ends first, the error names the methods
// that are still running. In both cases, Serve lets calls in again.
func (d *Dispatcher) Hold(ctx context.Context, module string) error {
	d.Withdraw(module)
	running := d.waitForCalls(ctx, module)
	if len(running) == 0 {
		return nil
	}
	var names []string
	for _, method := range slices.Sorted(maps.Keys(running)) {
		names = append(names, fmt.Sprintf("%s (%d)", method, running[method]))
	}
	return fmt.Errorf("calls that still run: %s", strings.Join(names, ", "))
}

// Unregister withdraws a module, removes its handlers and raw handlers, and waits until its running calls have returned. If ctx ends
// first, the error says how many calls are still running. Those calls continue, and the next Unregister waits for them too.
//
// In both cases the module can be registered and served again, and functions that callers have already bound reach the new handlers.
func (d *Dispatcher) Unregister(ctx context.Context, module string) error {
	d.setServing(module, false, untypedSlot.unregister)
	var n int64
	for _, calls := range d.waitForCalls(ctx, module) {
		n += calls
	}
	if n > 0 {
		return fmt.Errorf("calls of module %s that still run: %d: %w", module, n, ctx.Err())
	}
	return nil
}

// waitForCalls waits until the running calls of a module have returned, or until ctx ends. The module must already have stopped taking
// new calls. The result counts the remaining calls by method.
func (d *Dispatcher) waitForCalls(ctx context.Context, module string) map[string]int64 {
	for {
		returned := d.callReturned.Next()
		if running := d.runningCalls(module); len(running) == 0 || ctx.Err() != nil {
			return running
		}
		select {
		case <-returned:
		case <-ctx.Done():
		}
	}
}

// runningCalls counts the calls that are running in a module's handlers, by method. It includes calls from other nodes.
func (d *Dispatcher) runningCalls(module string) map[string]int64 {
	calls := make(map[string]int64)
	for _, stats := range d.metrics.stats.snapshot() {
		if stats.place == placeLocal && moduleOf(stats.method) == module {
			calls[stats.method] += stats.runningCalls()
		}
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name, s := range d.slots {
		if moduleOf(name) == module {
			calls[name] += s.remoteCallCount().Load()
		}
	}
	maps.DeleteFunc(calls, func(_ string, n int64) bool { return n == 0 })
	return calls
}

// setServing starts or stops the calls to a module, by applying change to each of the module's handlers. It then wakes the calls that
// wait for an instance. When the calls stop, it also closes the channel that Link.Withdrawn has returned.
func (d *Dispatcher) setServing(module string, serving bool, change func(untypedSlot)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, s := range d.slots {
		if moduleOf(name) == module {
			change(s)
		}
	}
	if withdrawn := d.withdrawn[module]; withdrawn == nil && serving {
		d.withdrawn[module] = make(chan struct{})
	} else if withdrawn != nil && !serving {
		close(withdrawn)
		delete(d.withdrawn, module)
	}
	d.servingChanged.Send()
}

// permission says whether a caller may call a method, and with which principal.
type permission int

const (
	denied permission = iota
	// allowedForUser lets the caller call on behalf of the current user. Either the method's contract or Params.Allows gives this
	// permission.
	allowedForUser
	// allowedForModule lets the caller call under its own identity, contract.ModulePrincipal. Params.Grants gives this permission.
	allowedForModule
)

// permissionFor returns the permission that the contract or the program gives to a caller.
func (d *Dispatcher) permissionFor(caller contract.Caller, method contract.Info) permission {
	switch {
	case method.Allows(caller), slices.Contains(d.allows[method.Name], caller):
		return allowedForUser
	case slices.Contains(d.grants[method.Name], caller):
		return allowedForModule
	default:
		return denied
	}
}

// Traffic sums up the calls from one caller to one module since the dispatcher was created.
type Traffic struct {
	Caller contract.Caller
	Module string
	// Remote is true for the calls that went to other nodes. Local calls have an entry of their own.
	Remote bool
	// Calls counts the finished calls. Failed counts the calls that ended with a server error (5xx), including those that reached no
	// handler.
	Calls, Failed uint64
	// Took is the total duration of the calls.
	Took time.Duration
	// Waiting is the number of calls that are currently waiting for a reachable instance.
	Waiting int
}

// Traffic returns call statistics for each pair of caller and module that has had a call. Background polling (BindBackground) is left
// out. Traffic is cheap enough to call every second.
func (d *Dispatcher) Traffic() []Traffic {
	var out []Traffic
	for _, stats := range d.metrics.stats.snapshot() {
		if stats.background.Load() {
			continue
		}
		entry := Traffic{
			Caller: stats.caller, Module: moduleOf(stats.method), Remote: stats.place == placeRemote,
			Calls: stats.endedCalls(), Failed: stats.serverErrors.Load(), Took: time.Duration(stats.sum.Load()), Waiting: int(stats.waiting.Load()),
		}
		if entry.Calls == 0 && entry.Failed == 0 && entry.Waiting == 0 {
			continue
		}
		at := slices.IndexFunc(out, func(o Traffic) bool {
			return o.Caller == entry.Caller && o.Module == entry.Module && o.Remote == entry.Remote
		})
		if at < 0 {
			out = append(out, entry)
			continue
		}
		sum := &out[at]
		sum.Calls, sum.Failed, sum.Took, sum.Waiting = sum.Calls+entry.Calls, sum.Failed+entry.Failed, sum.Took+entry.Took, sum.Waiting+entry.Waiting
	}
	return out
}

// Load counts the calls that this node has sent to one instance on another node.
type Load struct {
	Module, Node  string
	Calls, Failed uint64
}

// Loads returns how many calls this node has sent to each instance on other nodes, and how many of them failed.
func (d *Dispatcher) Loads() []Load {
	if d.remote == nil {
		return nil
	}
	var out []Load
	var buf [8]balance.Load
	for name, m := range d.remote.modules {
		for _, l := range m.set.AppendLoads(buf[:0]) {
			out = append(out, Load{Module: name, Node: l.Node, Calls: l.Calls, Failed: l.Failed})
		}
	}
	return out
}

// remoteModule returns the instances on other nodes of the module that a method belongs to, or nil if this node cannot call any.
func (d *Dispatcher) remoteModule(method string) *remoteModule {
	if d.remote == nil {
		return nil
	}
	return d.remote.modules[moduleOf(method)]
}

// moduleOf returns the module of a name of the form "<module>.<method>".
func moduleOf(method string) string {
	module, _, _ := strings.Cut(method, ".")
	return module
}

// elapsed returns the time since the dispatcher was created. It reads only the monotonic clock, which costs half as much as time.Now.
func (d *Dispatcher) elapsed() time.Duration { return time.Since(d.epoch) }

// errorForCaller removes the wrapped cause from a handler's error, because the calling module must not see internal details. An
// Internal error is logged first, so that its cause is not lost.
func (d *Dispatcher) errorForCaller(ctx context.Context, caller contract.Caller, method string, err error) *status.Error {
	e := status.From(err).WithoutCause()
	if e.Code != status.Internal {
		return e
	}
	if d.reclassify != nil {
		if refusal := d.reclassify(status.From(err)); refusal != nil {
			d.log.WarnContext(ctx, "call refused", "method", method, "caller", string(caller), "reason", refusal.Reason, "err", err)
			return refusal
		}
	}
	d.log.ErrorContext(tracedetail.AsCause(ctx), "call failed", "method", method, "caller", string(caller), "err", err)
	return e
}

// panicError counts a handler's panic and converts it to an Internal error. Call it in the deferred function that has recovered,
// so that the error includes the stack of the panic.
func (d *Dispatcher) panicError(method string, recovered any) error {
	d.metrics.panics.WithLabelValues(method).Inc()
	return status.Wrap(fmt.Errorf("panic: %v\n%s", recovered, debug.Stack()))
}
