// Package bus carries messages from a relay to a consumer.
//
// [Direct] (direct.go) is the relay's publisher. It tries [Local] (local.go) first, which passes messages to a consumer in this process.
// Otherwise it encodes them as a batch (batch.go), and sends that through a [Transport] (rpc.go). On the other node, [Local.ReceiveFrom]
// decodes the batch and publishes it to the consumer there. The requests of package reconcile take the same path.
//
// Batches use the same connection as calls between modules. The receiving node rejects a batch unless the sender's certificate names the
// module that published the events. Its response has the result of each message.
package bus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// Transport reaches the subscribers on other nodes.
type Transport interface {
	// Instances returns the ids of the instances of the subscriber's module, on other nodes, that can take new work.
	Instances(subscriber string) []string
	// Send sends a batch to an instance of the subscriber's module, and passes the response to onResponse. The transport chooses the
	// instance if the given one is gone, or is model.DefaultInstance. After an error it is unknown whether the batch was handled.
	Send(ctx context.Context, instance, subscriber string, batch []byte, onResponse func(response []byte) error) error
}

// Direct is the Publisher of a node. It sends messages to this process if the subscriber runs here, and otherwise to another node.
type Direct struct {
	local *Local
	// transport reaches other nodes. A single node has one too, whose sends always fail.
	transport Transport
}

// NewDirect returns a publisher that reaches subscribers in this process through local, and on other nodes through t.
func NewDirect(local *Local, t Transport) *Direct { return &Direct{local: local, transport: t} }

// maxBatchBytes limits the payloads and attributes in one batch. It is a quarter of the largest message that package wire accepts.
const maxBatchBytes = 1 << 20

// Publish sends messages to a subscriber, in this process or on another node, and waits for the result of each message.
func (d *Direct) Publish(subscriber string, messages ...*message.Message) error {
	if len(messages) == 0 || model.InstanceFromContext(messages[0].Context()) == model.DefaultInstance {
		err := d.local.Publish(subscriber, messages...)
		if len(messages) == 0 || !errors.Is(err, ErrNobody) {
			return err
		}
		if _, partial := errors.AsType[*model.PartialError](err); partial {
			return err // the local subscriber has just stopped, after it answered some messages
		}
	}
	var errs []error
	for len(messages) > 0 {
		n := countFittingInBatch(messages)
		results, err := d.sendBatch(subscriber, messages[:n])
		switch {
		case err != nil && len(errs) == 0 && n == len(messages):
			return err // the only batch has failed, so no result is known
		case err != nil:
			results = slices.Repeat([]error{err}, n)
		}
		errs, messages = append(errs, results...), messages[n:]
	}
	return combineMessageErrors(errs)
}

// Instances lists the instances that have a subscriber and can take new work.
func (d *Direct) Instances(subscriber string) (all []string) {
	if d.local.subscriptionOf(subscriber) != nil {
		all = append(all, model.DefaultInstance)
	}
	return append(all, d.transport.Instances(subscriber)...)
}

// countFittingInBatch returns how many of the messages fit into the next batch. That is at least one.
func countFittingInBatch(messages []*message.Message) int {
	size := 0
	for i, m := range messages {
		if size += len(m.Payload) + len(m.Metadata[model.AttrCause]); size > maxBatchBytes && i > 0 {
			return i
		}
	}
	return len(messages)
}

// sendBatch sends one batch to another node, and returns the result of each message.
func (d *Direct) sendBatch(subscriber string, messages []*message.Message) ([]error, error) {
	ctx := messages[0].Context()
	resp, err := d.roundTrip(ctx, subscriber, newBatch(messages))
	if blamesContent(err) && d.takesEmptyBatch(ctx, subscriber) {
		return d.sendSingly(subscriber, messages), nil
	}
	if err != nil {
		return nil, err
	}
	return errorsFromResponse(subscriber, resp, messages)
}

// blamesContent reports whether a batch was refused for what it holds, so that sending it again would not help.
func blamesContent(err error) bool {
	return err != nil && (status.CodeOf(err) == status.Malformed || status.CodeOf(err) == status.TooLarge)
}

// takesEmptyBatch reports whether the subscriber's node accepts any batch. If it does not, no event is at fault.
func (d *Direct) takesEmptyBatch(ctx context.Context, subscriber string) bool {
	_, err := d.roundTrip(ctx, subscriber, newBatch(nil))
	return err == nil
}

// sendSingly sends each message in a batch of its own, and returns their results. The batches travel at the same time, because they
// share a deadline.
func (d *Direct) sendSingly(subscriber string, messages []*message.Message) []error {
	errs := make([]error, len(messages))
	var sends sync.WaitGroup
	for i, m := range messages {
		sends.Go(func() { errs[i] = d.sendAlone(subscriber, m) })
	}
	sends.Wait()
	return errs
}

// sendAlone sends a message without its successors. If the other node refuses that for its content, the result parks the event.
func (d *Direct) sendAlone(subscriber string, m *message.Message) error {
	messages := []*message.Message{m}
	batch := newBatch(messages)
	batch.Messages[0].Successors = nil
	resp, err := d.roundTrip(m.Context(), subscriber, batch)
	if blamesContent(err) {
		return model.NewPermanentError(fmt.Errorf("the event %s cannot be sent to another node: %w", m.UUID, err))
	}
	if err != nil {
		return err
	}
	results, err := errorsFromResponse(subscriber, resp, messages)
	if err != nil {
		return err
	}
	return results[0]
}

// roundTrip encodes a batch, sends it to the instance that ctx names, and decodes the response.
func (d *Direct) roundTrip(ctx context.Context, subscriber string, batch batchRequest) (resp batchResponse, err error) {
	raw, err := cbor.Marshal(batch)
	if err != nil {
		return resp, fmt.Errorf("encode a batch for %s: %w", subscriber, err)
	}
	err = d.transport.Send(ctx, model.InstanceFromContext(ctx), subscriber, raw, func(raw []byte) error { return decodeCBOR(raw, &resp) })
	if err != nil {
		return batchResponse{}, fmt.Errorf("publish to %s: %w", subscriber, err)
	}
	return resp, nil
}

// errorsFromResponse converts a response into one error for each message. The error is nil if the message was acknowledged. It
// also sets Successors.Committed.
func errorsFromResponse(subscriber string, resp batchResponse, messages []*message.Message) ([]error, error) {
	if len(resp.Results) != len(messages) {
		return nil, fmt.Errorf("publish to %s: %d results for %d messages", subscriber, len(resp.Results), len(messages))
	}
	errs := make([]error, len(messages))
	for i, result := range resp.Results {
		if s := model.SuccessorsOf(messages[i].Context()); s != nil {
			s.Committed.Store(result.Successors)
		}
		switch {
		case result.JobQueued:
			result.Verdict = string(model.VerdictJobQueued)
		case result.JobRunning:
			result.Verdict = string(model.VerdictJobRunning)
		}
		if result.Verdict != "" {
			errs[i] = model.NewRefusedError(model.Verdict(result.Verdict), result.Reason)
		}
	}
	return errs, nil
}

// responseMargin is the part of the sender's timeout that is reserved for the response to reach it.
const responseMargin = 2 * time.Second

// ReceiveFrom passes a batch from another node to the subscriber, and writes the response to reply. It rejects the whole batch if
// mayPublishFor returns false for the module of any event.
func (l *Local) ReceiveFrom(ctx context.Context, subscriber string, mayPublishFor func(module string) bool, batch []byte, reply *bytes.Buffer) error {
	messages, req, err := decodeBatch(batch)
	if err != nil {
		return fmt.Errorf("batch for %s: %w", subscriber, err)
	}
	for _, m := range messages {
		if module, _, _ := strings.Cut(m.Metadata[model.AttrType], "."); !mayPublishFor(module) {
			return status.New(status.PermissionDenied, "sender_unproved",
				"the sender's certificate does not name the module %s, whose event %s this is", module, m.Metadata[model.AttrType])
		}
	}
	// The sender waits only until ctx ends. So stop waiting for the handlers a little earlier, and return the results that are known
	// by then.
	waitCtx := ctx
	cancel := context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok {
		waitCtx, cancel = context.WithDeadline(ctx, deadline.Add(-min(responseMargin, time.Until(deadline)/4)))
	}
	defer cancel()
	successors := make(map[int]*model.Successors)
	for i, m := range messages {
		s := model.SuccessorsOf(m.Context())
		m.SetContext(waitCtx)
		if s != nil { // the consumer takes only successors from the module of m, which was checked above
			successors[i] = model.AttachSuccessors(m, s.Messages)
		}
	}
	out := batchResponse{Results: make([]messageResult, len(messages))}
	if req != nil && len(messages) == 0 {
		r, err := l.Query(waitCtx, subscriber, *req)
		if err != nil {
			return err
		}
		out.Reconcile = &r
	} else if len(messages) == 0 {
		since, err := l.Since(ctx, subscriber)
		if err != nil {
			return err
		}
		out.ListeningFor = make(map[string]int64, len(since))
		for topic, from := range since {
			out.ListeningFor[topic] = max(time.Since(from).Microseconds(), 0)
		}
	}
	err = l.Publish(subscriber, messages...)
	for i, s := range successors {
		out.Results[i].Successors = s.Committed.Load()
	}
	if partial, ok := errors.AsType[*model.PartialError](err); ok {
		for i, e := range partial.Errs {
			if e != nil {
				out.Results[i] = toMessageResult(e)
			}
		}
	} else if err != nil {
		return err
	}
	raw, err := cbor.Marshal(out)
	if err != nil {
		return fmt.Errorf("encode the response to a batch: %w", err)
	}
	reply.Write(raw)
	return nil
}

// toMessageResult converts the error of a message into its wire format.
func toMessageResult(failure error) messageResult {
	result := messageResult{Verdict: string(model.VerdictOf(failure)), Reason: model.FirstLine(failure.Error(), model.MaxReasonLength)}
	if v := model.Verdict(result.Verdict); v == model.VerdictJobRunning || v == model.VerdictJobQueued {
		result.Verdict, result.JobRunning, result.JobQueued = string(model.VerdictPostponed), true, v == model.VerdictJobQueued
	}
	return result
}

// Since returns the time at which a subscriber first subscribed to each of its topics. To ask a subscriber on another node, it sends
// an empty batch. The response has durations rather than times, because the nodes' clocks differ.
func (d *Direct) Since(ctx context.Context, subscriber string) (map[string]time.Time, error) {
	since, err := d.local.Since(ctx, subscriber)
	if !errors.Is(err, ErrNobody) {
		return since, err
	}
	resp, err := d.roundTrip(ctx, subscriber, newBatch(nil))
	since = make(map[string]time.Time, len(resp.ListeningFor))
	for topic, us := range resp.ListeningFor {
		since[topic] = time.Now().Add(-time.Duration(us) * time.Microsecond)
	}
	return since, err
}

// Query sends a subscriber a request to check or repair its state after a restore from a backup, and returns the response. The
// subscriber may run in this process or on another node.
func (d *Direct) Query(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	r, err := d.local.Query(ctx, subscriber, req)
	if !errors.Is(err, ErrNobody) {
		return r, err
	}
	batch := newBatch(nil)
	batch.Reconcile = &req
	resp, err := d.roundTrip(ctx, subscriber, batch)
	if err != nil || resp.Reconcile == nil {
		return model.ReconcileResponse{}, err
	}
	return *resp.Reconcile, nil
}
