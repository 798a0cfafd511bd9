package rpc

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

	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wake"
	"holon/transport/wire"
)

// Params are what a dispatcher needs.
type Params struct {
	// Strict makes calls inside this process pass through the wire's encoding and lose foreign context values.
	Strict bool
	Log    *slog.Logger
	// Remote reaches other nodes; nil for a node that knows none.
	Remote *Remote
	// Tracer records calls that come from other nodes; nil for nobody.
	Tracer trace.TracerProvider
	// Grants and Allows are callers by method that the program adds to those that the method's owner names. Those of Grants call as
	// contract.ModuleItself; those of Allows keep the principal of their context.
	Grants, Allows map[string][]contract.Caller
	// Metrics is where the call metrics are registered; one dispatcher per registerer.
	Metrics prometheus.Registerer
}

// Dispatcher finds the handler of a method. One per node. It is safe for concurrent use: while calls flow, a
// module may go through Register, Serve and Unregister any number of times, and callers may Bind.
type Dispatcher struct {
	strict  bool
	log     *slog.Logger
	metrics *metrics
	codec   codec
	remote  *Remote
	tracer  trace.Tracer
	grants  map[string][]contract.Caller
	allows  map[string][]contract.Caller
	// epoch is when calls' clock began, see clock.
	epoch time.Time

	mu    sync.RWMutex
	slots map[string]anySlot
	// servingChanged tells when modules begin or end to serve.
	servingChanged wake.Signal
	// callReturned tells Unregister that a call of a withdrawn module has returned.
	callReturned wake.Signal
	// withdrawn has a channel for each module that serves, which is closed when that ends.
	withdrawn map[string]chan struct{}
	// bindErrors are contradictions found while binding, by method. Binding has nobody to return them to; Register reports them.
	bindErrors map[string]error
}

// New returns a dispatcher that serves nothing yet.
func New(p Params) (*Dispatcher, error) {
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register call metrics: %w", err)
	}
	c, err := newCodec()
	if err != nil {
		return nil, fmt.Errorf("create the codec: %w", err)
	}
	d := &Dispatcher{
		strict: p.Strict, log: p.Log, metrics: m, codec: c, remote: p.Remote, epoch: time.Now(), slots: make(map[string]anySlot),
		grants: p.Grants, allows: p.Allows, bindErrors: make(map[string]error), withdrawn: make(map[string]chan struct{}),
	}
	if p.Tracer != nil {
		d.tracer = p.Tracer.Tracer(tracerName)
	}
	return d, nil
}

// Link is a dispatcher as one caller sees it. Clients are made from it, so that who asks is settled at wiring and
// cannot be claimed in a call.
type Link struct {
	d      *Dispatcher
	caller contract.Caller
}

// For returns the link of a caller.
func (d *Dispatcher) For(caller contract.Caller) Link { return Link{d: d, caller: caller} }

// Withdrawn returns a channel that is closed when the link's own module stops taking calls on this node, because it restarts, moves or
// stops. A handler that waits for news, such as a long poll, should answer then: the module cannot go before its calls have returned.
// Get the channel anew in each call.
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

// Register takes a module's handlers and checks that they are exactly the methods of its contract. They are called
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
			errs = append(errs, fmt.Errorf("module %q declares %q twice", c.Module, info.Name))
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
			errs = append(errs, fmt.Errorf("module %q declares %q but has no handler for it: pass one to modules.Methods", c.Module, name))
		}
	}
	return errors.Join(errs...)
}

// validateMethodTypes refuses a method whose request or reply could not cross to another node unchanged.
func validateMethodTypes(info contract.Info) error {
	return errors.Join(
		contract.Plain(info.Name+" request", info.Req),
		contract.Plain(info.Name+" reply", info.Resp))
}

// Offered returns what this node has handlers for, of each module in each major version of the contract, the oldest first: nodes of
// the first release look at the first entry alone. It includes modules that were unregistered: a peer asks once, when it connects,
// and must be able to call them when they are back.
func (d *Dispatcher) Offered(contracts []contract.Contract) []wire.Module {
	byModule := make(map[string][]string)
	d.mu.RLock()
	for name, s := range d.slots {
		if s.isOffered() {
			byModule[s.module()] = append(byModule[s.module()], name)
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
		majors := methodMajors(c)
		for _, version := range c.Majors() {
			out = append(out, wire.Module{Name: c.Module, Major: version.Major, Methods: slices.DeleteFunc(slices.Clone(handled), func(name string) bool {
				major, isMethod := majors[name]
				return isMethod && major != version.Major // what is no method is of no major
			})})
		}
	}
	return out
}

// methodMajors returns the major version of each method of a contract.
func methodMajors(c contract.Contract) map[string]int {
	majors := make(map[string]int, len(c.Methods))
	for _, version := range c.Majors() {
		for _, m := range version.Methods {
			majors[m.Info().Name] = version.Major
		}
	}
	return majors
}

// Serve opens a module's registered handlers to calls.
func (d *Dispatcher) Serve(module string) { d.setServing(module, true, anySlot.serve) }

// Withdraw closes a module's handlers: later calls are answered as if the module ran nowhere. Calls inside go on.
func (d *Dispatcher) Withdraw(module string) { d.setServing(module, false, anySlot.withdraw) }

// Hold withdraws a module and waits until its running calls have returned. When ctx ends first, the error names the methods that still
// run. Either way Serve undoes it.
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

// Unregister withdraws a module, forgets its handlers and raw handlers, and waits until its running calls have returned. When ctx
// ends first, the error says how many still run; they go on, and the next Unregister waits for them too. Either way Register,
// HandleRaw and Serve work again afterwards, and what callers have bound reaches the new handlers.
func (d *Dispatcher) Unregister(ctx context.Context, module string) error {
	d.setServing(module, false, anySlot.unregister)
	var n int64
	for _, calls := range d.waitForCalls(ctx, module) {
		n += calls
	}
	if n > 0 {
		return fmt.Errorf("calls of module %s that still run: %d: %w", module, n, ctx.Err())
	}
	return nil
}

// waitForCalls waits until a withdrawn module has no running calls or ctx ends, and returns those that are left.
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

// runningCalls counts the calls that a module's handlers work on, from this process and from other nodes, by method.
func (d *Dispatcher) runningCalls(module string) map[string]int64 {
	calls := make(map[string]int64)
	for _, t := range d.metrics.stats.snapshot() {
		if t.place == placeLocal && moduleOf(t.method) == module {
			calls[t.method] += t.runningCalls()
		}
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name, s := range d.slots {
		if s.module() == module {
			calls[name] += s.remoteCallCount().Load()
		}
	}
	maps.DeleteFunc(calls, func(_ string, n int64) bool { return n == 0 })
	return calls
}

// setServing changes all slots of a module.
func (d *Dispatcher) setServing(module string, serving bool, change func(anySlot)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.slots {
		if s.module() == module {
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

// permission says whether a caller may call a method, and for whom.
type permission int

const (
	denied permission = iota
	// allowedForUser calls keep the principal of their context. The method's Callers and Params.Allows give this consent.
	allowedForUser
	// allowedForModule calls are made for contract.ModuleItself. Params.Grants gives this consent.
	allowedForModule
)

// permissionFor returns the consent that the method's owner or the program has given to a caller.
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

// Traffic is what one caller has asked of one module since the dispatcher was made.
type Traffic struct {
	Caller contract.Caller
	Module string
	// Remote calls went to other nodes.
	Remote bool
	// Calls are those that were answered. Failed counts those that were not refused for a good reason, whoever could not answer them.
	Calls, Failed uint64
	// Took is the time of all calls together.
	Took time.Duration
	// Waiting are those that wait at this moment for an instance that can be reached.
	Waiting int
}

// Traffic returns what callers asked of modules, those without any calls left out. It is made to be asked every second.
func (d *Dispatcher) Traffic() []Traffic {
	var out []Traffic
	for _, t := range d.metrics.stats.snapshot() {
		if t.background.Load() {
			continue
		}
		entry := Traffic{
			Caller: t.caller, Module: moduleOf(t.method), Remote: t.place == placeRemote,
			Calls: t.endedCalls(), Failed: t.serverErrors.Load(), Took: time.Duration(t.sum.Load()), Waiting: int(t.waiting.Load()),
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

// Load is how many calls an instance on another node has had of this one.
type Load struct {
	Module, Node  string
	Calls, Failed uint64
}

// Loads returns how many calls the instances on other nodes have had, those without any left out.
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

// clock counts from the dispatcher's birth. It reads the monotonic clock alone, which halves the price of time.Now.
func (d *Dispatcher) clock() time.Duration { return time.Since(d.epoch) }

// reduceError returns what of an error crosses, and logs what will not: the cause of an internal one.
func (d *Dispatcher) reduceError(ctx context.Context, caller contract.Caller, method string, err error) *status.Error {
	e := status.Reduce(err)
	if e.Code == status.Internal {
		d.log.ErrorContext(ctx, "call failed", "method", method, "caller", string(caller), "err", err)
	}
	return e
}

// panicError counts a handler's panic and converts it to an Internal error. Call it in the deferred function that has recovered,
// so that the error includes the stack of the panic.
func (d *Dispatcher) panicError(method string, recovered any) error {
	d.metrics.panics.WithLabelValues(method).Inc()
	return status.Wrap(fmt.Errorf("panic: %v\n%s", recovered, debug.Stack()))
}
