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

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/storage/eventlog"
	"holon/transport/events"
)

// outlet is one module's part of an outlet. Its Topics are those of that module.
type outlet struct {
	broker.Outlet

	env   broker.Env
	store *eventlog.Log
	// publicTopics are the module's topics that may leave, and source is the attribute of that name.
	publicTopics []string
	source       string
	// session is nil while the outlet is not open.
	session atomic.Pointer[session]
}

// session is an open outlet.
type session struct {
	sender broker.Sender
	// since says, by topic, from when on the outlet gets events.
	since map[string]time.Time
}

func newOutlet(o broker.Outlet, public []string, p Params) *outlet {
	env := p.Env
	env.Name, env.Log = o.Name, env.Log.With("outlet", o.Name)
	return &outlet{Outlet: o, env: env, store: p.Store, publicTopics: public, source: cmp.Or(o.Source, "holon") + "/" + p.Module}
}

func (o *outlet) open(ctx context.Context) error {
	sender, err := o.Target.Open(o.env)
	if err != nil {
		return redact(err)
	}
	since, err := o.subscribe(ctx)
	if err != nil {
		return errors.Join(err, redact(sender.Close()))
	}
	o.session.Store(&session{sender: sender, since: since})
	return nil
}

// maxAbsence is how long an outlet may have been missing from the configuration, and still get the events of that time by itself.
const maxAbsence = 15 * time.Minute

// subscribe notes in the module's log that the outlet gets its topics from now on, unless an earlier start or another replica has done so.
func (o *outlet) subscribe(ctx context.Context) (map[string]time.Time, error) {
	since := make(map[string]time.Time, len(o.Topics))
	for _, topic := range o.Topics {
		from, missed, err := o.store.Rejoin(ctx, o.Subscriber(), topic, maxAbsence)
		if err != nil {
			return nil, err
		}
		if since[topic] = from; !missed.IsZero() {
			o.env.Log.WarnContext(ctx, "an outlet was missing from the configuration for a long time, so it gets only new events", "topic", topic, "hint",
				fmt.Sprintf("to send the missed events: holon events replay --subscriber %s --since %s", o.Subscriber(), missed.UTC().Format(time.RFC3339)))
		}
	}
	return since, nil
}

func (o *outlet) close() {
	if s := o.session.Swap(nil); s != nil {
		if err := s.sender.Close(); err != nil {
			o.env.Log.Warn("an outlet did not close cleanly", "err", redact(err))
		}
	}
}

func (o *outlet) currentSession() (*session, error) {
	if s := o.session.Load(); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("outlet %s is not open", o.Name)
}

// publish sends the messages of public topics. A delivery of another topic was made by a release in which it is public, and waits.
func (o *outlet) publish(messages []*message.Message) error {
	batch := make([]broker.Event, 0, len(messages))
	var errs []error
	for i, m := range messages {
		e := toCloudEvent(m, o.source)
		if slices.Contains(o.publicTopics, e.Type()) {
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
	s, err := o.currentSession()
	if err != nil {
		return nil, err
	}
	return splitResults(ctx, s.sender.Send(ctx, batch), len(batch))
}

// exportedAttributes are the attributes that leave as they are. The relay's others, such as release, stay inside.
var exportedAttributes = [...]string{
	"id", "type", "subject", "time", "specversion", "datacontenttype", "traceparent", "keyversion", "schemaversion", "cause", "timerid", "replayid",
}

// toCloudEvent returns a message of the relay as a CloudEvent.
func toCloudEvent(m *message.Message, source string) broker.Event {
	attributes := make(map[string]string, len(exportedAttributes)+2)
	for _, name := range exportedAttributes {
		if value := m.Metadata[name]; value != "" {
			attributes[name] = value
		}
	}
	attributes["source"], attributes["partitionkey"] = source, attributes["subject"]
	return broker.Event{Attributes: attributes, Data: m.Payload}
}

// splitResults turns the error of a Send of n events into the result of each, or into an error that blames the broker.
func splitResults(ctx context.Context, err error, n int) ([]error, error) {
	if err == nil {
		return nil, nil
	}
	partial, isPartial := errors.AsType[*events.PartialError](err)
	_, isRefused := errors.AsType[*events.RefusedError](err)
	switch {
	case isPartial && len(partial.Errs) != n:
		return nil, fmt.Errorf("the broker's client returned %d results for %d events", len(partial.Errs), n)
	case isPartial:
		errs := make([]error, n)
		for i, err := range partial.Errs {
			errs[i] = sanitizeSendError(ctx, err)
		}
		return errs, nil
	case isRefused:
		return slices.Repeat([]error{sanitizeSendError(ctx, err)}, n), nil
	default:
		return nil, sanitizeSendError(ctx, err)
	}
}

// sanitizeSendError is a sender's error as the relay may store and log it. After ctx has ended, no error blames an event.
func sanitizeSendError(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil {
		return redact(err)
	}
	return errors.New("the broker has not confirmed in time: " + configs.HideSecrets(err.Error()))
}

// redactedError is an error whose text has no secrets.
type redactedError struct{ error }

func (e redactedError) Error() string { return configs.HideSecrets(e.error.Error()) }

func (e redactedError) Unwrap() error { return e.error }

func redact(err error) error {
	if err == nil {
		return nil
	}
	return redactedError{err}
}
