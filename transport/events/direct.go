package events

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/status"
)

// Transport takes a batch to an instance of the subscriber's module on another node, and its answer back. An error says that
// the answer is not known: nobody has handled the batch, or somebody has.
type Transport interface {
	Carry(ctx context.Context, subscriber string, batch []byte, take func(answer []byte) error) error
}

// InstanceTransport is a Carrier that reaches each instance of a subscriber's module, so that jobs can be divided among them.
type InstanceTransport interface {
	// Instances returns the ids of those on other nodes that should get new jobs.
	Instances(subscriber string) []string
	// CarryTo is Carry to one of them, or to another if that one is gone.
	CarryTo(ctx context.Context, instance, subscriber string, batch []byte, take func(answer []byte) error) error
}

// Direct hands messages over to where their subscriber runs: in this process when it does, else on another node. It is the
// Publisher that a node uses.
type Direct struct {
	local *Local
	// carrier is nil where there are no other nodes.
	carrier *carrier
}

// NewDirect returns one that goes elsewhere with a carrier; with nil it goes nowhere else. Unless c is an InstanceTransport, jobs are not divided
// among instances. Unless it is a FirstTransport, events for a node of the first release wait for its upgrade.
func NewDirect(local *Local, c Transport) *Direct {
	return &Direct{local: local, carrier: adaptCarrier(c)}
}

// maxBatch bounds a batch on its way, in bytes of payloads: a quarter of what the wire takes in one message.
const maxBatch = 1 << 20

// Publish hands messages to the topic's subscriber and returns when each is settled.
func (d *Direct) Publish(topic string, messages ...*message.Message) error {
	if len(messages) == 0 || instanceOf(messages[0].Context()) == usual {
		err := d.local.Publish(topic, messages...)
		if d.carrier == nil || len(messages) == 0 || !errors.Is(err, ErrNobody) {
			return err
		}
		if _, some := errors.AsType[*PartialError](err); some {
			return err // it has just gone, and has answered for some
		}
	}
	var errs []error
	failed := false
	for len(messages) > 0 {
		n := fitting(messages)
		answers, err := d.carry(topic, messages[:n])
		switch {
		case err != nil && len(errs) == 0 && n == len(messages):
			return err // nobody has any of them, as far as is known
		case err != nil:
			answers = make([]error, n)
			for i := range answers {
				answers[i] = err
			}
		}
		for _, a := range answers {
			failed = failed || a != nil
		}
		errs, messages = append(errs, answers...), messages[n:]
	}
	if failed {
		return &PartialError{Errs: errs}
	}
	return nil
}

func (d *Direct) instances(subscriber string) (all []string) {
	if d.local.queueOf(subscriber) != nil {
		all = append(all, usual)
	}
	if d.carrier != nil {
		all = append(all, d.carrier.Instances(subscriber)...)
	}
	return all
}

// carryChosen is the carrier's Carry to the instance that the context names.
func (d *Direct) carryChosen(ctx context.Context, subscriber string, batch []byte, take func([]byte) error) error {
	if instanceOf(ctx) != usual {
		return d.carrier.CarryTo(ctx, instanceOf(ctx), subscriber, batch, take)
	}
	return d.carrier.Carry(ctx, subscriber, batch, take)
}

// Close does nothing: what it uses is not its own.
func (d *Direct) Close() error { return nil }

// fitting returns how many of the messages go in one batch.
func fitting(messages []*message.Message) int {
	size := 0
	for i, m := range messages {
		if size += len(m.Payload); size > maxBatch && i > 0 {
			return i
		}
	}
	return len(messages)
}

// carry takes a batch to another node and returns what became of each message.
func (d *Direct) carry(topic string, messages []*message.Message) ([]error, error) {
	raw, err := encodeBatch(messages)
	if err != nil {
		return nil, fmt.Errorf("encode a batch for %s: %w", topic, err)
	}
	a, err := ask(messages[0].Context(), topic, raw, d.carryChosen)
	if errors.Is(err, ErrFirstRelease) {
		return carryFirst(topic, messages, d.carrier)
	}
	if err != nil {
		return nil, err
	}
	return errorsOf(topic, a, len(messages))
}

// ask carries a batch and reads the answers.
func ask(ctx context.Context, topic string, raw []byte,
	carry func(context.Context, string, []byte, func([]byte) error) error,
) (a answers, err error) {
	err = carry(ctx, topic, raw, func(raw []byte) (err error) {
		a, err = decodeAnswers(raw)
		return err
	})
	if err != nil {
		return answers{}, fmt.Errorf("publish to %s: %w", topic, err)
	}
	return a, nil
}

// errorsOf returns what became of each message, nil for an acknowledged one.
func errorsOf(topic string, a answers, messages int) ([]error, error) {
	if len(a.Answers) != messages {
		return nil, fmt.Errorf("publish to %s: %d answers to %d messages", topic, len(a.Answers), messages)
	}
	errs := make([]error, messages)
	for i, one := range a.Answers {
		switch {
		case one.Queued:
			one.Verdict = string(queued)
		case one.Working:
			one.Verdict = string(working)
		}
		if one.Verdict != "" {
			errs[i] = &RefusedError{verdict: verdict(one.Verdict), reason: one.Reason}
		}
	}
	return errs, nil
}

// tellTime is what is left of the sender's patience for the answer to reach it.
const tellTime = 2 * time.Second

// Receive hands over a batch that another node has carried here, and writes the answer.
func (l *Local) Receive(ctx context.Context, subscriber string, batch []byte, reply *bytes.Buffer) error {
	return l.ReceiveFrom(ctx, subscriber, func(string) bool { return true }, batch, reply)
}

// ReceiveFrom is Receive for a node that may tell only what some modules have announced.
func (l *Local) ReceiveFrom(ctx context.Context, subscriber string, speaks func(module string) bool, batch []byte, reply *bytes.Buffer) error {
	messages, err := decodeBatch(batch)
	if err != nil {
		return fmt.Errorf("batch for %s: %w", subscriber, err)
	}
	for _, m := range messages {
		if module, _, _ := strings.Cut(m.Metadata[attrType], "."); !speaks(module) {
			return status.New(status.PermissionDenied, "sender_unproved",
				"the sender's certificate does not name the module %s, whose event %s this is", module, m.Metadata[attrType])
		}
	}
	// Whoever sent the batch waits no longer than ctx lasts. What became of each message must be told before.
	waits, cancel := ctx, context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok {
		waits, cancel = context.WithDeadline(ctx, deadline.Add(-min(tellTime, time.Until(deadline)/4)))
	}
	defer cancel()
	for _, m := range messages {
		m.SetContext(waits)
	}
	out := answers{Answers: make([]answer, len(messages))}
	if q := questionIn(batch); q != nil && len(messages) == 0 {
		r, err := l.Ask(waits, subscriber, *q)
		if err != nil {
			return err
		}
		out.Reply = &r
	} else if len(messages) == 0 {
		since, err := l.Since(ctx, subscriber)
		if err != nil {
			return err
		}
		out.Listens = make(map[string]int64, len(since))
		for topic, from := range since {
			out.Listens[topic] = max(time.Since(from).Microseconds(), 0)
		}
	}
	err = l.Publish(subscriber, messages...)
	partial, known := errors.AsType[*PartialError](err)
	switch {
	case known:
		for i, e := range partial.Errs {
			if e != nil {
				out.Answers[i] = answerOf(e)
			}
		}
	case err != nil:
		return err
	}
	raw, err := encodeAnswers(out, isFirst(batch))
	if err != nil {
		return fmt.Errorf("encode the answer to a batch: %w", err)
	}
	reply.Write(raw)
	return nil
}

// answerOf is how a failure crosses to the sender.
func answerOf(failure error) answer {
	a := answer{Verdict: string(verdictOf(failure)), Reason: brief(failure.Error(), maxReason)}
	if v := verdict(a.Verdict); v == working || v == queued {
		a.Verdict, a.Working, a.Queued = string(notNow), true, v == queued
	}
	return a
}

// ErrFirstRelease is in the chain of a Carrier's error when the subscriber's node is of the first release, 0.1.
var ErrFirstRelease = errors.New("the subscriber's node is of the first release")

// FirstTransport is a Carrier that reaches nodes of the first release too. They are upgraded one by one, beside others.
type FirstTransport interface {
	CarryFirst(ctx context.Context, subscriber string, batch []byte, take func(answer []byte) error) error
}

// firstSchema is the only schema whose events are given to nodes of the first release: of a higher one they would take what they
// know and put zero values in the place of the rest.
const firstSchema = "1"

// carryFirst hands messages over to a node of the first release, but for those that it would misread. They wait for its upgrade.
func carryFirst(topic string, messages []*message.Message, c FirstTransport) ([]error, error) {
	errs := make([]error, len(messages))
	sent, places := messages[:0:0], []int(nil)
	for i, m := range messages {
		if schema := m.Metadata[attrSchema]; schema != firstSchema {
			errs[i] = &RefusedError{verdict: tooNew, reason: fmt.Sprintf("%v, which does not know schema %s of %s", ErrFirstRelease, schema, m.Metadata[attrType])}
			continue
		}
		sent, places = append(sent, m), append(places, i)
	}
	if len(sent) == 0 {
		return errs, nil
	}
	raw, err := encodeFirstBatch(sent)
	if err != nil {
		return nil, fmt.Errorf("encode a batch for %s: %w", topic, err)
	}
	a, err := ask(sent[0].Context(), topic, raw, c.CarryFirst)
	if err != nil {
		return nil, err
	}
	failures, err := errorsOf(topic, a, len(sent))
	for i, failure := range failures {
		errs[places[i]] = failure
	}
	return errs, err
}
