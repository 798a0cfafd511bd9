package delivery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// runningJobsTimeout is how long a list of deliveries waits for subscribers to say which jobs they are running.
const runningJobsTimeout = time.Second

// listDeliveries returns the matching deliveries of one log, together with what the log does not know: recent failures, which jobs are
// running, why the other deliveries wait, and which parked ones are overtaken.
func listDeliveries(ctx context.Context, o *Outbox, f model.Filter) ([]model.Entry, error) {
	if f.State == model.Running {
		return listRunning(ctx, o, f, model.JobRequest{})
	}
	entries, err := o.ports.Admin.List(ctx, f)
	if err != nil {
		return nil, err
	}
	o.relay.AddUnsavedFailures(entries)
	markRunningJobs(ctx, o, entries)
	o.relay.ExplainWaits(ctx, entries)
	o.relay.MarkOvertaken(ctx, entries)
	return entries, nil
}

// markRunningJobs gives the state Running to the deliveries whose jobs a subscriber is running.
func markRunningJobs(ctx context.Context, o *Outbox, entries []model.Entry) {
	ctx, cancel := context.WithTimeout(ctx, runningJobsTimeout)
	defer cancel()
	running := make(map[string][]model.RunningJob)
	for i, e := range entries {
		if e.State != model.Waiting && e.State != model.Retrying {
			continue
		}
		if _, asked := running[e.Subscriber]; !asked {
			running[e.Subscriber], _ = o.relay.RunningJobs(ctx, e.Subscriber, model.JobRequest{}) // the list must work while a subscriber does not
		}
		if slices.ContainsFunc(running[e.Subscriber], func(j model.RunningJob) bool { return j.Event == e.Event.ID && j.Replay == e.Replay }) {
			entries[i].State = model.Running
			entries[i].Due = time.Time{}
		}
	}
}

// listRunning returns the matching events of one log whose jobs are running, even if their deliveries were dropped. If req cancels the
// jobs of an event, it returns only those.
func listRunning(ctx context.Context, o *Outbox, f model.Filter, req model.JobRequest) (entries []model.Entry, err error) {
	var found []*model.Delivery
	for _, name := range o.relay.Subscribers() {
		if cmp.Or(f.Subscriber, name) != name {
			continue
		}
		jobs, err := o.relay.RunningJobs(ctx, name, req)
		if err != nil {
			return nil, fmt.Errorf("ask %s for its running jobs: %w", name, err)
		}
		for _, j := range jobs {
			found = append(found, &model.Delivery{EventID: j.Event, Subscriber: name, Replay: j.Replay, Attempts: max(j.Attempt-1, 0)})
		}
	}
	err = o.ports.Log.Load(ctx, found)
	for _, d := range found {
		if d.Event != nil && matchesEvent(f, d.Event) { // the other jobs belong to other publishers
			d.Event.Data = nil
			entries = append(entries, model.Entry{Event: *d.Event, Subscriber: d.Subscriber, State: model.Running, Replay: d.Replay, Attempts: d.Attempts})
		}
	}
	return entries, err
}

// listStuck returns the matching staged events that could not be moved into the log.
func listStuck(o *Outbox, f model.Filter) []model.Entry {
	selectsState := f.State == "" || f.State == model.Retrying
	if !o.ports.Shared || !selectsState {
		return nil
	}
	return slices.DeleteFunc(o.ports.Staging.Stuck(), func(e model.Entry) bool {
		selectsSubscriber := f.Subscriber == "" || f.Subscriber == e.Subscriber
		return !selectsSubscriber || !matchesEvent(f, &e.Event)
	})
}

// matchesEvent applies the fields of a filter that concern the event.
func matchesEvent(f model.Filter, e *model.Event) bool {
	matches := func(want, got string) bool { return want == "" || want == got }
	hasNames := matches(f.ID, e.ID) && matches(f.Topic, e.Topic) && tenancy.PatternOf(f.Key, f.Tenant).Matches(e.Key)
	isOnPage := f.Before == "" || e.ID < f.Before
	isInPeriod := !e.Time.Before(f.Since) && (f.Until.IsZero() || e.Time.Before(f.Until))
	return hasNames && isOnPage && isInPeriod
}
