package rpc

import (
	"bytes"
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/status"
	"holon/transport/trust"
	"holon/transport/wire"
)

// Answer is the wire.Handler of this node.
func (d *Dispatcher) Answer(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
	d.mu.RLock()
	s := d.slots[r.Method]
	d.mu.RUnlock()
	if s == nil {
		return wire.NotBegun(status.New(status.NotFound, "no_such_method", "this node has no method %q", r.Method))
	}
	if !s.serves() {
		return wire.NotBegun(nobodyServes(s.module()))
	}
	s.fromPeers().Add(1)
	defer func() {
		s.fromPeers().Add(-1)
		if !s.serves() {
			d.returned.Send()
		}
	}()
	if !r.Measured {
		return s.answer(ctx, d, r, reply)
	}
	ctx, handler := calltree.Begin(ctx, time.Now(), r.Brief)
	err := s.answer(ctx, d, r, reply)
	r.Report = handler.Report()
	return err
}

// answer serves calls that come over the wire. The guards are the owner's: its consent, its panic guard, the reduction of
// its errors.
func (s *slot[Req, Resp]) answer(ctx context.Context, d *Dispatcher, r *wire.Request, reply *bytes.Buffer) (err error) {
	handler := s.live.Load()
	if handler == nil {
		return wire.NotBegun(nobodyServes(s.module()))
	}
	caller := contract.Caller(r.Caller)
	consent := d.consentTo(caller, s.info)
	if consent == denied {
		s.refusals.Do(func() {
			d.log.WarnContext(ctx, "call refused: the method's Callers do not name the caller", "method", s.info.Name, "caller", r.Caller)
		})
		return notAllowed(caller, s.info.Name)
	}
	if s.info.Looks && caller == contract.Node {
		ctx = context.WithValue(ctx, peerKey{}, r.Peer)
	} else if !r.Peer.MayCallAs(r.Caller) {
		s.refusals.Do(func() {
			d.log.WarnContext(ctx, "call refused: the certificate of the node does not name the caller", "audit", "refusal",
				"node", r.Peer.Node, "method", s.info.Name, "caller", r.Caller)
		})
		return unproved(r)
	}
	who, err := s.admit(ctx, d, r)
	if err != nil {
		return err
	}
	req, err := s.request(d, r.Body)
	if err != nil {
		return err
	}
	if consent == forItself {
		who = contract.ModuleItself(caller)
	}
	if !who.Anonymous() {
		ctx = contract.WithPrincipal(ctx, who)
	}
	var span trace.Span
	if r.Trace.IsValid() {
		ctx = trace.ContextWithRemoteSpanContext(ctx, r.Trace)
		if d.tracer != nil && r.Trace.IsSampled() {
			ctx, span = d.tracer.Start(ctx, s.info.Name, trace.WithSpanKind(trace.SpanKindServer))
		}
	}
	defer func() {
		if p := recover(); p != nil {
			err = d.panicError(s.info.Name, p)
		}
		var failure *status.Error
		if err != nil {
			failure = d.reduce(ctx, caller, s.info.Name, err)
			err = failure
		}
		if span != nil {
			endSpan(span, failure)
		}
	}()
	resp, err := (*handler)(s.withCall(ctx, caller), req)
	if err != nil {
		return err
	}
	return d.codec.encode(s.respForm, &resp, reply)
}

// admit returns for whom a call from another node is made, or refuses one whose node cannot show that a gateway has said so.
func (s *slot[Req, Resp]) admit(ctx context.Context, d *Dispatcher, r *wire.Request) (contract.Principal, error) {
	who, proved, err := r.Peer.Admit(r.Principal, r.Word)
	if err == nil {
		if proved != "" {
			d.metrics.principals.WithLabelValues(proved).Inc()
		}
		return who, nil
	}
	d.metrics.principals.WithLabelValues(refused).Inc()
	s.refusals.Do(func() {
		d.log.WarnContext(ctx, "call refused: the node may not ask for this user", "audit", "refusal",
			"node", r.Peer.Node, "method", s.info.Name, "caller", r.Caller, "user", who.Subject, "err", err)
	})
	return who, status.New(status.PermissionDenied, "principal_unproved", "node %s may not call %s for user %s: %v",
		r.Peer.Node, s.info.Name, who.Subject, err)
}

// unproved refuses who calls in another's name.
func unproved(r *wire.Request) error {
	if r.Caller == string(contract.Node) {
		return status.New(status.PermissionDenied, "no_operator", "the certificate of node %s does not allow it to control other nodes", r.Peer.Node).
			With(status.DetailHint, "use the data dir where the cluster was started, or give the node a token or a bundle made with --operator")
	}
	return status.New(status.PermissionDenied, "caller_unproved",
		"node %s may not call %s as %s: its certificate does not say so", r.Peer.Node, r.Method, r.Caller)
}

type peerKey struct{}

// PeerOf returns the node that calls a method with Looks as [contract.Node], for a handler that admits only some nodes. It returns nil for
// other calls and for those within the process; a nil Peer is allowed everything. It is the kernel's.
func PeerOf(ctx context.Context) *trust.Peer {
	peer, _ := ctx.Value(peerKey{}).(*trust.Peer)
	return peer
}
