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

	"holon/configs/runtime/redact"
	"holon/modules/broker"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// outlet sends one module's events to one external broker or webhook. Its field Topics lists only the topics of that module.
type outlet struct {
	Destination

	env   broker.Env
	store *eventlog.Log
	// publicTopics are the topics that the module allows to be sent to external systems. source is the value of the CloudEvents
	// attribute "source".
	publicTopics []string
	source       string
	// session holds the open client of the broker. It is nil before open and after close.
	session atomic.Pointer[brokerSession]
}

// brokerSession holds the open client of a broker. It also holds a start time for each topic: earlier events are not sent to that
// broker.
type brokerSession struct {
	sender broker.Sender
	// since maps each topic to its start time. Earlier events are not sent to this broker or webhook.
	since map[string]time.Time
}

func newOutlet(o Destination, public []string, p Params) *outlet {
	env := p.Env
	env.Name, env.Log = o.Name, env.Log.With("outlet", o.Name)
	return &outlet{Destination: o, env: env, store: p.Store, publicTopics: public, source: cmp.Or(o.Source, "holon") + "/" + p.Module}
}

// open opens the broker's client, and subscribes to the topics that are sent to the broker.
func (o *outlet) open(ctx context.Context) error {
	sender, err := o.Target.Open(o.env)
	if err != nil {
		return redactSecrets(err)
	}
	since, err := o.subscribe(ctx)
	if err != nil {
		return errors.Join(err, redactSecrets(sender.Close()))
	}
	o.session.Store(&brokerSession{sender: sender, since: since})
	return nil
}

// maxAbsence is how long a broker can be removed from the configuration without missing events. If the broker is added back within
// this time, it automatically gets the events that were published meanwhile. After a longer time, an operator has to replay them.
const maxAbsence = 15 * time.Minute

// subscribe registers the broker as a subscriber in the module's event log. It returns, for each topic, the time from which the broker
// gets events. That time is now, unless the broker was already registered by an earlier start or by another replica.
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
			o.env.Log.Warn("an outlet did not close cleanly", "err", redactSecrets(err))
		}
	}
}

func (o *outlet) currentSession() (*brokerSession, error) {
	if s := o.session.Load(); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("outlet %s is not open", o.Name)
}

// publish sends messages to the broker.
//
// A message fails, and stays queued, if the module does not allow its topic to be sent to external systems. This happens only if
// another release of the program, which does allow the topic, has queued the message.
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
		errs[i] = fmt.Errorf("topic %s is not public in this node's program: add it to modules.Public, or run: holon events drop --subscriber %s --topic %[1]s",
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

// send passes a batch to the sender. It returns one result per event, or nil if the broker confirmed all of them. If the broker failed
// as a whole, send returns only an error.
func (o *outlet) send(ctx context.Context, batch []broker.Event) ([]error, error) {
	s, err := o.currentSession()
	if err != nil {
		return nil, err
	}
	return errorsPerEvent(ctx, s.sender.Send(ctx, batch), len(batch))
}

// exportedAttributes lists the metadata of an event that is sent to external systems, as CloudEvents attributes. Other metadata, such
// as the program's release, stays internal.
var exportedAttributes = [...]string{
	"id", "type", "subject", "time", "specversion", "datacontenttype", "traceparent", "keyversion", "schemaversion", "cause", "timerid", "replayid",
}

// toCloudEvent converts a message of the relay to a CloudEvent.
func toCloudEvent(m *message.Message, source string) broker.Event {
	attributes := make(map[string]string, len(exportedAttributes)+2)
	for _, name := range exportedAttributes {
		value := m.Metadata[name]
		if name == "cause" { // only the part for operators leaves the program
			value = (&model.Event{Cause: value}).CauseWithoutAttributes()
		}
		if value != "" {
			attributes[name] = value
		}
	}
	attributes["subject"] = tenancy.PlainKey(attributes["subject"])
	attributes["source"], attributes["partitionkey"] = source, attributes["subject"]
	return broker.Event{Attributes: attributes, Data: m.Payload}
}

// errorsPerEvent converts the error from sending a batch to one result per event. If the broker failed as a whole, errorsPerEvent
// returns that failure as its second result instead.
func errorsPerEvent(ctx context.Context, err error, eventCount int) ([]error, error) {
	if err == nil {
		return nil, nil
	}
	partial, isPartial := errors.AsType[*model.PartialError](err)
	_, isRefused := errors.AsType[*model.RefusedError](err)
	switch {
	case isPartial && len(partial.Errs) != eventCount:
		return nil, fmt.Errorf("the broker's client returned %d results for %d events", len(partial.Errs), eventCount)
	case isPartial:
		errs := make([]error, eventCount)
		for i, err := range partial.Errs {
			errs[i] = sanitizeSendError(ctx, err)
		}
		return errs, nil
	case isRefused:
		return slices.Repeat([]error{sanitizeSendError(ctx, err)}, eventCount), nil
	default:
		return nil, sanitizeSendError(ctx, err)
	}
}

// sanitizeSendError removes secrets from an error of the broker's client, so that the relay may store and log it.
//
// If ctx has ended, the result has only the error's text and does not wrap the error. This keeps the relay from mistaking a timeout or
// a shutdown for a rejection of the event.
func sanitizeSendError(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil {
		return redactSecrets(err)
	}
	return errors.New("the broker has not confirmed in time: " + redact.Secrets(err.Error()))
}

// redactedError wraps an error and hides the secrets in its text, such as a password in a URL.
type redactedError struct{ error }

func (e redactedError) Error() string { return redact.Secrets(e.error.Error()) }

func (e redactedError) Unwrap() error { return e.error }

// redactSecrets wraps err in a redactedError. It returns nil for nil.
func redactSecrets(err error) error {
	if err == nil {
		return nil
	}
	return redactedError{err}
}
