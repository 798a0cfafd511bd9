package modules

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/modules/internal/inlets"
	"holon/modules/storage"
	"holon/transport/events"
)

// instances are runs that start and stop together, each after those that it depends on. A step that fails undoes its half-work.
type instances []*instance

// agreement makes a node the home of a store.
type agreement func(context.Context, *storage.DB) error

// up takes all steps of a start. A node takes the same ones, with its ports opened in between.
func (all instances) up(ctx context.Context, agree agreement) error {
	settle := func(ctx context.Context) error { return all.settleStores(ctx, agree) }
	for _, step := range []func(context.Context) error{all.claimStores, all.openStores, settle, all.start, all.startRouters, all.startRelays} {
		if err := step(ctx); err != nil {
			return errors.Join(err, all.down(context.WithoutCancel(ctx)))
		}
	}
	return nil
}

// How long a module that stops waits for its running calls, and for its store to close. When the whole node stops, it has waited for the
// requests before, and only handlers whose clients have gone are left.
const (
	callsTimeout     = 10 * time.Second
	handlersPatience = 500 * time.Millisecond
	closeTimeout     = 6 * time.Second
)

// down undoes up. Calls are served until events have stopped, so that callers wait as briefly as possible.
func (all instances) down(ctx context.Context) error {
	return errors.Join(all.end(ctx), all.close(ctx))
}

// end stops all work.
func (all instances) end(ctx context.Context) error {
	all.stopRelays()
	all.stopRouters()
	return all.stop(ctx, callsTimeout)
}

// close follows end.
func (all instances) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	err := all.closeStores(ctx)
	for _, i := range all {
		if i.metrics != nil {
			i.metrics.End()
		}
	}
	return err
}

func (all instances) claimStores(ctx context.Context) error {
	return all.eachStore(ctx, (*storage.DB).Claim)
}

func (all instances) openStores(ctx context.Context) error {
	return all.eachStore(ctx, (*storage.DB).Validate, (*storage.DB).Open)
}

func (all instances) eachStore(ctx context.Context, steps ...func(*storage.DB, context.Context) error) error {
	for _, step := range steps {
		for _, s := range all.stores() {
			if err := step(s, ctx); err != nil {
				return errors.Join(err, all.closeStores(context.WithoutCancel(ctx)))
			}
		}
	}
	return nil
}

func (all instances) settleStores(ctx context.Context, agree agreement) error {
	if agree == nil {
		agree = func(ctx context.Context, d *storage.DB) error {
			return d.RecordHome(ctx, time.Now(), "")
		}
	}
	// at once: each may have to wait for a home before it
	return errors.Join(mapConcurrently(all.stores(), func(db *storage.DB) error {
		err := agree(ctx, db)
		if err == nil {
			db.ClearPlaced()
		}
		return err
	})...)
}

func (all instances) closeStores(ctx context.Context) error {
	var errs []error
	for _, s := range slices.Backward(all.stores()) {
		errs = append(errs, s.Close(ctx))
	}
	return errors.Join(errs...)
}

func (all instances) start(ctx context.Context) error {
	for _, i := range all {
		if err := i.start(ctx); err != nil {
			return errors.Join(err, all.stop(context.WithoutCancel(ctx), handlersPatience))
		}
	}
	return nil
}

// stop goes backwards, so that a module can still call those that it needs.
func (all instances) stop(ctx context.Context, wait time.Duration) error {
	var errs []error
	for _, i := range slices.Backward(all) {
		errs = append(errs, i.stop(ctx, wait))
	}
	return errors.Join(errs...)
}

func (all instances) startRouters(ctx context.Context) error {
	for _, in := range all.intakes() {
		if err := in.Start(ctx); err != nil {
			all.stopRouters()
			return err
		}
	}
	return nil
}

func (all instances) stopRouters() {
	for _, in := range all.intakes() {
		in.Stop()
	}
}

func (all instances) startRelays(ctx context.Context) error {
	for _, o := range all.outboxes() {
		if err := o.Start(ctx); err != nil {
			all.stopRelays()
			return err
		}
	}
	for _, r := range all.inlets() {
		r.Start()
	}
	return nil
}

func (all instances) stopRelays() {
	stopConcurrently(all.inlets())
	stopConcurrently(all.outboxes()) // at once: each waits for handlers that others keep at work
}

// find returns the run of a module, or nil.
func (all instances) find(name string) *instance {
	if at := slices.IndexFunc(all, func(i *instance) bool { return i.name == name }); at >= 0 {
		return all[at]
	}
	return nil
}

// without returns a copy that lacks the run of a module.
func (all instances) without(name string) instances {
	return slices.DeleteFunc(slices.Clone(all), func(i *instance) bool { return i.name == name })
}

// modules returns the names of the runs that are of modules, sorted.
func (all instances) modules() []string {
	return gather(all, func(i *instance) []string {
		if i.part == nil {
			return nil
		}
		return []string{i.name}
	})
}

func (all instances) stores() []*storage.DB {
	return gather(all, func(i *instance) []*storage.DB { return i.Stores })
}

func (all instances) outboxes() []*events.Outbox {
	return gather(all, func(i *instance) []*events.Outbox { return i.Outboxes })
}

func (all instances) inlets() []*inlets.Run {
	return gather(all, func(i *instance) []*inlets.Run { return i.Inlets })
}

func (all instances) intakes() []*events.Consumer {
	return gather(all, func(i *instance) []*events.Consumer { return i.Intakes })
}

// gather returns one kind of part of all instances, sorted by module.
func gather[T any](all instances, of func(*instance) []T) (parts []T) {
	for _, i := range slices.SortedFunc(slices.Values(all), func(x, y *instance) int { return strings.Compare(x.name, y.name) }) {
		parts = append(parts, of(i)...)
	}
	return parts
}

// mapConcurrently calls do for all items at the same time, and returns the results in the order of the items.
func mapConcurrently[T any](items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = do(item) })
	}
	wg.Wait()
	return errs
}

// stopConcurrently stops all items at the same time, and returns when they have stopped.
func stopConcurrently[T interface{ Stop() }](items []T) {
	var wg sync.WaitGroup
	for _, item := range items {
		wg.Go(item.Stop)
	}
	wg.Wait()
}
