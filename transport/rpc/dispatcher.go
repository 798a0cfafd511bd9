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
	slots map[string]switcher
	// turned tells when modules begin or end to serve.
	turned wake.Signal
	// returned tells Unregister that a call of a withdrawn module has returned.
	returned wake.Signal
	// serving has a channel for each module that serves, which is closed when that ends.
	serving map[string]chan struct{}
	// faults are contradictions found while binding, by method. Binding has nobody to return them to; Register reports them.
	faults map[string]error
}

// New returns a dispatcher that serves nothing yet.
func New(p Params) (*Dispatcher, error) {
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register call metrics: %w", err)
	}
	c, err := newCodec()
	if err != nil {
		return nil, fmt.Errorf("make the codec: %w", err)
	}
	d := &Dispatcher{
		strict: p.Strict, log: p.Log, metrics: m, codec: c, remote: p.Remote, epoch: time.Now(), slots: make(map[string]switcher),
		grants: p.Grants, allows: p.Allows, faults: make(map[string]error), serving: make(map[string]chan struct{}),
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

// Register takes a module's handlers and checks that they are exactly the methods of its contract. They are called
// only between Serve and Withdraw.
func (d *Dispatcher) Register(c contract.Contract, handlers ...Handler) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for _, method := range slices.Sorted(maps.Keys(d.faults)) {
		errs = append(errs, d.faults[method])
	}
	promised := make(map[string]contract.Info, len(c.Methods))
	for _, info := range c.Infos() {
		if _, twice := promised[info.Name]; twice {
			errs = append(errs, fmt.Errorf("module %q promises %q twice", c.Module, info.Name))
		}
		promised[info.Name] = info
	}
	handled := make(map[string]bool, len(handlers))
	for _, h := range handlers {
		info, known := promised[h.info.Name]
		switch {
		case h.info.Module() != c.Module || !known:
			errs = append(errs, fmt.Errorf("module %q handles %q, which is not in its contract", c.Module, h.info.Name))
		case handled[info.Name]:
			errs = append(errs, fmt.Errorf("module %q handles %q twice", c.Module, info.Name))
		default:
			handled[info.Name] = true
			errs = append(errs, sameMethod(info, h.info), plainMethod(h.info), h.install(d))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(promised)) {
		if !handled[name] {
			errs = append(errs, fmt.Errorf("module %q promises %q and handles it nowhere: add its handler to what modules.Methods gets", c.Module, name))
		}
	}
	return errors.Join(errs...)
}

// Offered returns what this node has handlers for, of each module in each major version of the contract, the oldest first: nodes of
// the first release look at the first entry alone. It includes modules that were unregistered: a peer asks once, when it connects,
// and must be able to call them when they are back.
func (d *Dispatcher) Offered(contracts []contract.Contract) []wire.Module {
	byModule := make(map[string][]string)
	d.mu.RLock()
	for name, s := range d.slots {
		if s.offered() {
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
		majors := majorsOf(c)
		for _, one := range c.Majors() {
			out = append(out, wire.Module{Name: c.Module, Major: one.Major, Methods: slices.DeleteFunc(slices.Clone(handled), func(name string) bool {
				major, isMethod := majors[name]
				return isMethod && major != one.Major // what is no method is of no major
			})})
		}
	}
	return out
}

// majorsOf returns the major version of each method of a contract.
func majorsOf(c contract.Contract) map[string]int {
	majors := make(map[string]int, len(c.Methods))
	for _, one := range c.Majors() {
		for _, m := range one.Methods {
			majors[m.Info().Name] = one.Major
		}
	}
	return majors
}

// clock counts from the dispatcher's birth. It reads the monotonic clock alone, which halves the price of time.Now.
func (d *Dispatcher) clock() time.Duration { return time.Since(d.epoch) }

// reduce returns what of an error crosses, and logs what will not: the cause of an internal one.
func (d *Dispatcher) reduce(ctx context.Context, caller contract.Caller, method string, err error) *status.Error {
	e := status.Reduce(err)
	if e.Code == status.Internal {
		d.log.ErrorContext(ctx, "call failed", "method", method, "caller", string(caller), "err", err)
	}
	return e
}

// plainMethod refuses a method whose request or reply could not cross to another node unchanged.
func plainMethod(info contract.Info) error {
	return errors.Join(
		contract.Plain(info.Name+" request", info.Req),
		contract.Plain(info.Name+" reply", info.Resp))
}

// remoteModule returns the instances on other nodes of the module that a method belongs to, or nil if this node cannot call any.
func (d *Dispatcher) remoteModule(method string) *elsewhere {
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

// panicError counts a handler's panic and converts it to an Internal error. Call it in the deferred function that has recovered,
// so that the error includes the stack of the panic.
func (d *Dispatcher) panicError(method string, recovered any) error {
	d.metrics.panics.WithLabelValues(method).Inc()
	return status.Wrap(fmt.Errorf("panic: %v\n%s", recovered, debug.Stack()))
}
