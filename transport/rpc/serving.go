package rpc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Serve opens a module's registered handlers to calls.
func (d *Dispatcher) Serve(module string) { d.turn(module, true, switcher.serve) }

// Withdraw closes a module's handlers: later calls are answered as if the module ran nowhere. Calls inside go on.
func (d *Dispatcher) Withdraw(module string) { d.turn(module, false, switcher.withdraw) }

// Hold withdraws a module and waits until its running calls have returned. When ctx ends first, the error names the methods that still
// run. Either way Serve undoes it.
func (d *Dispatcher) Hold(ctx context.Context, module string) error {
	d.Withdraw(module)
	left := d.await(ctx, module)
	if len(left) == 0 {
		return nil
	}
	var names []string
	for _, method := range slices.Sorted(maps.Keys(left)) {
		names = append(names, fmt.Sprintf("%s (%d)", method, left[method]))
	}
	return fmt.Errorf("calls that still run: %s", strings.Join(names, ", "))
}

// Unregister withdraws a module, forgets its handlers and raw handlers, and waits until its running calls have returned. When ctx
// ends first, the error says how many still run; they go on, and the next Unregister waits for them too. Either way Register,
// HandleRaw and Serve work again afterwards, and what callers have bound reaches the new handlers.
func (d *Dispatcher) Unregister(ctx context.Context, module string) error {
	d.turn(module, false, switcher.forget)
	var n int64
	for _, calls := range d.await(ctx, module) {
		n += calls
	}
	if n > 0 {
		return fmt.Errorf("calls of module %s that still run: %d: %w", module, n, ctx.Err())
	}
	return nil
}

// await waits until a withdrawn module has no running calls or ctx ends, and returns those that are left.
func (d *Dispatcher) await(ctx context.Context, module string) map[string]int64 {
	for {
		returned := d.returned.Next()
		if left := d.running(module); len(left) == 0 || ctx.Err() != nil {
			return left
		}
		select {
		case <-returned:
		case <-ctx.Done():
		}
	}
}

// running counts the calls that a module's handlers work on, from this process and from other nodes, by method.
func (d *Dispatcher) running(module string) map[string]int64 {
	calls := make(map[string]int64)
	for _, t := range d.metrics.duration.bound() {
		if t.place == placeLocal && moduleOf(t.method) == module {
			calls[t.method] += t.running()
		}
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name, s := range d.slots {
		if s.module() == module {
			calls[name] += s.fromPeers().Load()
		}
	}
	maps.DeleteFunc(calls, func(_ string, n int64) bool { return n == 0 })
	return calls
}

// turn changes all slots of a module.
func (d *Dispatcher) turn(module string, serves bool, change func(switcher)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.slots {
		if s.module() == module {
			change(s)
		}
	}
	if open := d.serving[module]; open == nil && serves {
		d.serving[module] = make(chan struct{})
	} else if open != nil && !serves {
		close(open)
		delete(d.serving, module)
	}
	d.turned.Send()
}

// Withdrawn returns a channel that is closed when the link's own module stops taking calls on this node, because it restarts, moves or
// stops. A handler that waits for news, such as a long poll, should answer then: the module cannot go before its calls have returned.
// Get the channel anew in each call.
func (l Link) Withdrawn() <-chan struct{} {
	l.d.mu.RLock()
	defer l.d.mu.RUnlock()
	open := l.d.serving[string(l.caller)]
	if open == nil {
		open = make(chan struct{})
		close(open)
	}
	return open
}
