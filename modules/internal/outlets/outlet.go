package outlets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/modules/broker"
	"holon/modules/storage/eventlog"
)

// outlet is one module's part of an outlet. Its Topics are those of that module.
type outlet struct {
	broker.Outlet

	env   broker.Env
	store *eventlog.Log
	// public are the module's topics that may leave, and source is the attribute of that name.
	public []string
	source string
	// run is nil while the outlet is not open.
	run atomic.Pointer[run]
}

// run is an open outlet.
type run struct {
	sender broker.Sender
	// since says, by topic, from when on the outlet gets events.
	since map[string]time.Time
}

func newOutlet(o broker.Outlet, public []string, p Params) *outlet {
	env := p.Env
	env.Name, env.Log = o.Name, env.Log.With("outlet", o.Name)
	return &outlet{Outlet: o, env: env, store: p.Store, public: public, source: cmp.Or(o.Source, "holon") + "/" + p.Module}
}

func (o *outlet) open(ctx context.Context) error {
	sender, err := o.Target.Open(o.env)
	if err != nil {
		return hide(err)
	}
	since, err := o.listen(ctx)
	if err != nil {
		return errors.Join(err, hide(sender.Close()))
	}
	o.run.Store(&run{sender: sender, since: since})
	return nil
}

// maxAbsence is how long an outlet may have been missing from the configuration, and still get the events of that time by itself.
const maxAbsence = 15 * time.Minute

// listen notes in the module's log that the outlet gets its topics from now on, unless an earlier start or another replica has done so.
func (o *outlet) listen(ctx context.Context) (map[string]time.Time, error) {
	since := make(map[string]time.Time, len(o.Topics))
	for _, topic := range o.Topics {
		from, missed, err := o.store.Rejoin(ctx, o.Subscriber(), topic, maxAbsence)
		if err != nil {
			return nil, err
		}
		if since[topic] = from; !missed.IsZero() {
			o.env.Log.WarnContext(ctx, "an outlet is back after a long absence, and gets events from now on", "topic", topic, "hint",
				fmt.Sprintf("to send the missed events: holon events replay --subscriber %s --since %s", o.Subscriber(), missed.UTC().Format(time.RFC3339)))
		}
	}
	return since, nil
}

func (o *outlet) close() {
	if r := o.run.Swap(nil); r != nil {
		if err := r.sender.Close(); err != nil {
			o.env.Log.Warn("an outlet did not close cleanly", "err", hide(err))
		}
	}
}

func (o *outlet) running() (*run, error) {
	if r := o.run.Load(); r != nil {
		return r, nil
	}
	return nil, fmt.Errorf("outlet %s is not open", o.Name)
}

// publish sends the messages of public topics. A delivery of another topic was made by a release in which it is public, and waits.
func (o *outlet) publish(messages []*message.Message) error {
	batch := make([]broker.Event, 0, len(messages))
	var errs []error
	for i, m := range messages {
		e := envelope(m, o.source)
		if slices.Contains(o.public, e.Type()) {
			batch = append(batch, e)
			continue
		}
		if errs == nil {
			errs = make([]error, len(messages))
		}
		errs[i] = fmt.Errorf("topic %s is not public in this node's program: add it to Module.Public, or run: holon events drop --subscriber %s --topic %[1]s",
			e.Type(), o.Subscriber())
	}
	if len(batch) == 0 {
		return broker.Results(errs)
	}
	results, err := o.send(messages[0].Context(), batch)
	switch {
	case err != nil:
		return err
	case errs == nil:
		return broker.Results(results)
	}
	for i := range errs {
		if errs[i] == nil && len(results) > 0 {
			errs[i], results = results[0], results[1:]
		}
	}
	return broker.Results(errs)
}

// send returns the result of each event, nil if all were confirmed, or an error that blames the broker.
func (o *outlet) send(ctx context.Context, batch []broker.Event) ([]error, error) {
	r, err := o.running()
	if err != nil {
		return nil, err
	}
	return results(ctx, r.sender.Send(ctx, batch), len(batch))
}
