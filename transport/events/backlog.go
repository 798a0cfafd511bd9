package events

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Backlog counts what is not done, by subscriber, with all those that the binary has. It reads every open delivery,
// which takes a while when there are many.
func (o *Outbox) Backlog(ctx context.Context) ([]Backlog, error) {
	backlog, err := o.store.Backlog(ctx)
	if err != nil {
		return nil, fmt.Errorf("count the backlog of %s: %w", o.module, err)
	}
	for _, name := range slices.Sorted(maps.Keys(o.lines)) {
		if !slices.ContainsFunc(backlog, func(b Backlog) bool { return b.Subscriber == name }) {
			backlog = append(backlog, Backlog{Subscriber: name})
		}
	}
	return backlog, nil
}

// count counts the backlog anew for metrics and admission.
func (o *Outbox) count(ctx context.Context) error {
	arrived := o.arrived.Load()
	backlog, err := o.Backlog(ctx)
	if err != nil {
		return err
	}
	open := 0
	for _, b := range backlog {
		if !o.isOutlet(b.Subscriber) {
			open += b.Open - b.Replays
		}
	}
	o.open.Store(int64(open))
	o.arrivedCounted.Store(arrived)
	o.counted.Store(&backlog)
	return nil
}

// estimate keeps the number of open deliveries up to date between two counts. In a shared log only counts tell: one node announces what
// another delivers.
func (o *Outbox) estimate(l *line, change int) {
	if o.share == nil && l.outlet == nil {
		o.open.Add(int64(change))
	}
}

// countEvery is how often the backlog is counted; when it is long, counting takes no more than one part in countShare of
// the time.
const (
	countEvery = 5 * time.Second
	countShare = 20
)

// keepCount counts the backlog from time to time.
func (o *Outbox) keepCount(ctx context.Context) {
	var uncounted trouble
	timer := time.NewTimer(0)
	defer timer.Stop()
	for first := true; ; first = false {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		started := time.Now()
		err := o.count(ctx)
		took := time.Since(started)
		if err != nil {
			if ctx.Err() == nil && uncounted.again(err) {
				o.log.Error("could not count the backlog", "err", err)
			}
		} else if lasted, tell := uncounted.over(); tell {
			o.log.Info("the backlog can be counted again", "after", lasted)
		}
		if first {
			o.tellStrangers()
		}
		if err == nil {
			o.trim(ctx, *o.counted.Load())
		}
		timer.Reset(max(countEvery, countShare*took))
	}
}

// tellStrangers says what waits for subscribers that are gone.
func (o *Outbox) tellStrangers() {
	backlog := o.counted.Load()
	if backlog == nil {
		return
	}
	for _, b := range *backlog {
		switch {
		case o.lines[b.Subscriber] != nil:
		case o.isOutlet(b.Subscriber):
			o.log.Warn("deliveries wait for an outlet that this node does not have", "subscriber", b.Subscriber, "deliveries", b.Open+b.Parked,
				"hint", "put the outlet back into the configuration; or, if it is gone for good: holon events drop --subscriber "+b.Subscriber)
		default:
			o.log.Warn("deliveries wait for a subscriber that this binary does not have", "subscriber", b.Subscriber,
				"deliveries", b.Open+b.Parked, "hint", "holon events drop --subscriber "+b.Subscriber)
		}
	}
}

// Counted returns the backlog as it was counted last, some seconds ago, without asking any disk. A module whose backlog
// was not counted yet is left out.
func (a *Admin) Counted() []ModuleBacklog {
	var out []ModuleBacklog
	for _, o := range a.outboxes {
		counted := o.counted.Load()
		if counted == nil {
			continue
		}
		for _, b := range *counted {
			out = append(out, ModuleBacklog{Module: o.module, Backlog: b})
		}
	}
	return out
}
