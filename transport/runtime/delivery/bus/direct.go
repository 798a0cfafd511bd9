// Package bus carries messages from a relay to a consumer. It is holon's machinery.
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
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/fxamacker/cbor/v2"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// Transport sends a batch to an instance of the subscriber's module on another node, and passes the response to onResponse. After an
// error it is unknown whether the batch was handled.
type Transport interface {
	Carry(ctx context.Context, subscriber string, batch []byte, onResponse func(response []byte) error) error
}

// InstanceTransport is an optional extension of Transport that sends to a specific instance of the subscriber's module. The relay uses
// it to balance long-running handlers (jobs) across the instances.
type InstanceTransport interface {
	// Instances returns the ids of the instances of the subscriber's module, on other nodes, that can take new work.
	Instances(subscriber string) []string
	// CarryTo sends a batch to the given instance, or to another instance if that one is gone. It passes the response to onResponse.
	CarryTo(ctx context.Context, instance, subscriber string, batch []byte, onResponse func(response []byte) error) error
}

// FullTransport is a Transport that can also send to a specific instance, and to nodes of release 0.1. Package events wraps a simpler
// Transport to fill in the missing methods.
type FullTransport interface {
	Transport
	InstanceTransport
	FirstTransport
}

// Direct is the Publisher of a node. It sends messages to this process if the subscriber runs here, and otherwise to another node.
type Direct struct {
	local *Local
	// transport reaches other nodes. A single node has one too, whose sends always fail. It is nil only if the caller of
	// NewDirect passes none.
	transport FullTransport
}

// NewDirect returns a publisher that reaches subscribers in this process through local, and on other nodes through t. t may be nil.
func NewDirect(local *Local, t FullTransport) *Direct { return &Direct{local: local, transport: t} }

// maxBatchBytes limits the payloads and attributes in one batch. It is a quarter of the largest message that package wire accepts.
const maxBatchBytes = 1 << 20

// Publish sends messages to a subscriber, in this process or on another node, and waits for the result of each message.
func (d *Direct) Publish(subscriber string, messages ...*message.Message) error {
	if len(messages) == 0 || model.InstanceFromContext(messages[0].Context()) == model.DefaultInstance {
		err := d.local.Publish(subscriber, messages...)
		if d.transport == nil || len(messages) == 0 || !errors.Is(err, ErrNobody) {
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

// InstanceLister returns a function that lists the instances that have a subscriber and can take new work. Unless p is a *Direct or
// embeds a *Direct, the list has one instance, which stands for whatever p chooses.
func InstanceLister(p message.Publisher) func(subscriber string) []string {
	if d, ok := p.(interface{ instances(string) []string }); ok {
		return d.instances
	}
	return func(string) []string { return []string{model.DefaultInstance} }
}

// CarriesSuccessors reports whether a publisher or a source of messages may get model.Successors. Only holon's own types may, because a
// type that wraps or embeds them expects to see each event as a message.
func CarriesSuccessors(pubsub any) bool {
	switch pubsub.(type) {
	case *Direct, *Local, interface{ ForwardsToDirect() }:
		return true
	}
	return false
}

func (d *Direct) instances(subscriber string) (all []string) {
	if d.local.subscriptionOf(subscriber) != nil {
		all = append(all, model.DefaultInstance)
	}
	if d.transport != nil {
		all = append(all, d.transport.Instances(subscriber)...)
	}
	return all
}

// sendToInstance sends a batch to the instance that the context names, or lets the transport choose.
func (d *Direct) sendToInstance(ctx context.Context, subscriber string, batch []byte, onResponse func([]byte) error) error {
	if model.InstanceFromContext(ctx) != model.DefaultInstance {
		return d.transport.CarryTo(ctx, model.InstanceFromContext(ctx), subscriber, batch, onResponse)
	}
	return d.transport.Carry(ctx, subscriber, batch, onResponse)
}

// Close does nothing. The caller of NewDirect owns the in-process bus and the transport.
func (d *Direct) Close() error { return nil }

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
	resp, err := roundTrip(messages[0].Context(), subscriber, newBatch(messages), d.sendToInstance)
	if errors.Is(err, ErrFirstRelease) {
		return sendLegacyBatch(subscriber, messages, d.transport)
	}
	if err != nil {
		return nil, err
	}
	return errorsFromResponse(subscriber, resp, messages)
}

// roundTrip encodes a batch of either format, sends it, and decodes the response.
func roundTrip(ctx context.Context, subscriber string, batch any,
	send func(context.Context, string, []byte, func([]byte) error) error,
) (resp batchResponse, err error) {
	raw, err := cbor.Marshal(batch)
	if err != nil {
		return resp, fmt.Errorf("encode a batch for %s: %w", subscriber, err)
	}
	err = send(ctx, subscriber, raw, func(raw []byte) (err error) {
		resp, err = decodeResponse(raw)
		return err
	})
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

// Receive passes a batch from another node to the subscriber, and writes the response to reply.
func (l *Local) Receive(ctx context.Context, subscriber string, batch []byte, reply *bytes.Buffer) error {
	return l.ReceiveFrom(ctx, subscriber, func(string) bool { return true }, batch, reply)
}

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
		r, err := l.Ask(waitCtx, subscriber, *req)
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
	raw, err := encodeResponse(out, isLegacyFormat(batch))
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

// ErrFirstRelease is wrapped by a Transport's error if the subscriber's node runs the first release, 0.1.
var ErrFirstRelease = errors.New("the subscriber's node is of the first release")

// FirstTransport is an optional extension of Transport that sends to nodes which still run holon's first release, 0.1, during a
// rolling upgrade.
type FirstTransport interface {
	CarryFirst(ctx context.Context, subscriber string, batch []byte, onResponse func(response []byte) error) error
}

// legacySchema is the only payload schema version that is sent to nodes of release 0.1. Such a node would misread a higher version: it
// would decode the fields that it knows, and silently use zero values for the others.
const legacySchema = "1"

// sendLegacyBatch sends messages to a node of release 0.1. A message with a newer payload schema is not sent, and waits until that
// node is upgraded.
func sendLegacyBatch(subscriber string, messages []*message.Message, transport FirstTransport) ([]error, error) {
	errs := make([]error, len(messages))
	sent, indexes := messages[:0:0], []int(nil)
	for i, m := range messages {
		if schema := m.Metadata[model.AttrSchema]; schema != legacySchema {
			errs[i] = model.NewRefusedError(model.VerdictNeedsUpgrade, fmt.Sprintf("%v, which does not know schema %s of %s", ErrFirstRelease, schema, m.Metadata[model.AttrType]))
			continue
		}
		sent, indexes = append(sent, m), append(indexes, i)
	}
	if len(sent) == 0 {
		return errs, nil
	}
	resp, err := roundTrip(sent[0].Context(), subscriber, newLegacyBatch(sent), transport.CarryFirst)
	if err != nil {
		return nil, err
	}
	failures, err := errorsFromResponse(subscriber, resp, sent)
	for i, failure := range failures {
		errs[indexes[i]] = failure
	}
	return errs, err
}

// Since returns the time at which a subscriber first subscribed to each of its topics. To ask a subscriber on another node, it sends
// an empty batch. The response has durations rather than times, because the nodes' clocks differ.
func (d *Direct) Since(ctx context.Context, subscriber string) (map[string]time.Time, error) {
	since, err := d.local.Since(ctx, subscriber)
	if d.transport == nil || !errors.Is(err, ErrNobody) {
		return since, err
	}
	resp, err := roundTrip(ctx, subscriber, newBatch(nil), d.transport.Carry)
	if errors.Is(err, ErrFirstRelease) {
		// A node of release 0.1 cannot report when its subscriber first subscribed. That time is not needed: all publishers of that
		// release know the same subscribers, so no delivery is missing. Only check that the subscriber runs there.
		_, err = roundTrip(ctx, subscriber, newLegacyBatch(nil), d.transport.CarryFirst)
	}
	since = make(map[string]time.Time, len(resp.ListeningFor))
	for topic, us := range resp.ListeningFor {
		since[topic] = time.Now().Add(-time.Duration(us) * time.Microsecond)
	}
	return since, err
}

// Ask sends a subscriber a request to check or repair its state after a restore from a backup, and returns the response. The
// subscriber may run in this process or on another node. The response is empty if the subscriber's release does not support such
// requests.
func (d *Direct) Ask(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	r, err := d.local.Ask(ctx, subscriber, req)
	if d.transport == nil || !errors.Is(err, ErrNobody) {
		return r, err
	}
	batch := newBatch(nil)
	batch.Reconcile = &req
	resp, err := roundTrip(ctx, subscriber, batch, d.transport.Carry)
	switch {
	case errors.Is(err, ErrFirstRelease):
		return model.ReconcileResponse{}, nil
	case err != nil || resp.Reconcile == nil:
		return model.ReconcileResponse{}, err
	}
	return *resp.Reconcile, nil
}
