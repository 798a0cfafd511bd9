package dispatch

import (
	"bytes"
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// HandleRequest serves a call from another node. It is the wire.Handler of this node's server. If the module does not serve here, the
// error tells the caller that the call has not begun, so that it tries another instance.
func (d *Dispatcher) HandleRequest(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
	d.mu.RLock()
	s := d.slots[r.Method]
	d.mu.RUnlock()
	if s == nil {
		return wire.NotBegun(status.New(status.NotFound, "no_such_method", "this node has no method %q", r.Method))
	}
	if !s.isServing() {
		return wire.NotBegun(moduleUnavailableError(moduleOf(r.Method)))
	}
	s.remoteCallCount().Add(1)
	defer func() {
		s.remoteCallCount().Add(-1)
		if !s.isServing() {
			d.callReturned.Send()
		}
	}()
	if !r.Measured {
		return s.handleRequest(ctx, d, r, reply)
	}
	ctx, recorder := calltree.StartRecording(ctx, time.Now(), r.Brief)
	err := s.handleRequest(ctx, d, r, reply)
	r.Report = recorder.Report()
	return err
}

// handleRequest checks the caller and the principal of a call from another node, decodes the request, runs the handler and encodes the
// reply. It repeats the permission check of the calling node, which it cannot trust. Like a local call, it converts a panic to an
// error, and removes the cause from every error.
func (s *methodSlot[Req, Resp]) handleRequest(ctx context.Context, d *Dispatcher, r *wire.Request, reply *bytes.Buffer) (err error) {
	handler := s.active.Load()
	if handler == nil {
		return wire.NotBegun(moduleUnavailableError(moduleOf(r.Method)))
	}
	caller := contract.Caller(r.Caller)
	perm := d.permissionFor(caller, s.info)
	if perm == denied {
		s.refusalLog.Do(func() {
			d.log.WarnContext(ctx, "call refused: the method's Callers do not name the caller", "method", s.info.Name, "caller", r.Caller)
		})
		return callerNotAllowedError(caller, s.info.Name)
	}
	if s.info.OpenToAllNodes && caller == contract.Node {
		ctx = context.WithValue(ctx, peerKey{}, r.Peer)
	} else if !r.Peer.MayCallAs(r.Caller) {
		s.refusalLog.Do(func() {
			d.log.WarnContext(ctx, "call refused: the certificate of the node does not name the caller", "audit", "refusal",
				"node", r.Peer.Node, "method", s.info.Name, "caller", r.Caller)
		})
		return callerNotInCertificateError(r)
	}
	principal, err := s.verifyPrincipal(ctx, d, r)
	if err != nil {
		return err
	}
	described, err := d.checkFields(&s.info, r.Fields)
	if err != nil {
		s.refusalLog.Do(func() {
			d.log.WarnContext(ctx, "call refused: a field would be lost between two releases", "method", s.info.Name, "caller", r.Caller, "err", err,
				"hint", "finish the deploy, or go back; docs/change.md shows how to change a field without failing calls")
		})
		return wire.NotBegun(err)
	}
	req, err := s.decodeRequest(r.Body)
	if err != nil {
		s.refusalLog.Do(func() {
			d.log.WarnContext(ctx, "call refused: its request cannot be read", "caller", r.Caller, "err", err)
		})
		return err
	}
	if perm == allowedForModule {
		principal = contract.ModulePrincipal(caller)
	}
	values, actor := callctx.CutActor(r.Values)
	ctx = callctx.WithValuesAndActor(withBaggage(ctx, r.Baggage), values, actor)
	if !principal.Anonymous() {
		ctx = contract.WithPrincipal(ctx, principal)
	}
	if r.KeyScope != "" {
		ctx = callctx.WithKeyScope(ctx, receivedScope(r, &s.info, req, described))
	}
	var span trace.Span
	if r.Trace.IsValid() {
		ctx = trace.ContextWithRemoteSpanContext(ctx, r.Trace)
		if d.tracer != nil && (r.Trace.IsSampled() || d.tracesAll) {
			ctx, span = d.tracer.Start(ctx, s.info.Name, trace.WithSpanKind(trace.SpanKindServer))
		}
	}
	defer func() {
		if p := recover(); p != nil {
			err = d.panicError(s.info.Name, p)
		}
		var failure *status.Error
		if err != nil {
			failure = d.errorForCaller(ctx, caller, s.info.Name, err)
			err = failure
		}
		if span != nil {
			endSpan(span, failure)
		}
	}()
	resp, err := (*handler)(s.withCallInfo(ctx, caller), req)
	if err != nil {
		return err
	}
	return s.respCodec().Marshal(&resp, reply)
}

// verifyPrincipal returns the principal of a call from another node. It refuses the call if the node cannot prove that a gateway has
// authenticated that user.
func (s *methodSlot[Req, Resp]) verifyPrincipal(ctx context.Context, d *Dispatcher, r *wire.Request) (contract.Principal, error) {
	principal, proof, err := r.Peer.Admit(r.Principal, r.Signature)
	if err == nil {
		if proof != "" {
			d.metrics.principals.WithLabelValues(proof).Inc()
		}
		if proof == trust.Unsigned { // admitted only because the peer shares this machine
			s.refusalLog.Do(func() {
				d.log.WarnContext(ctx, "a cluster with a secret would refuse this call, because its principal does not come from a gateway",
					"method", s.info.Name, "caller", r.Caller, "hint", unprovedPrincipalHint)
			})
		}
		if d.strict {
			principal = trust.Seal(principal, time.Time{}) // the next node checks the expiry of the real signature
		}
		return principal, nil
	}
	d.metrics.principals.WithLabelValues(proofRefused).Inc()
	s.refusalLog.Do(func() {
		d.log.WarnContext(ctx, "call refused: the node may not call on behalf of this user", "audit", "refusal",
			"node", r.Peer.Node, "method", s.info.Name, "caller", r.Caller, "user", principal.Subject, "err", err, "hint", unprovedPrincipalHint)
	})
	return principal, unprovedPrincipalError("node "+r.Peer.Node, s.info.Name, principal, err)
}

// callerNotInCertificateError returns the error for a node that calls in the name of a module which its certificate does not permit.
func callerNotInCertificateError(r *wire.Request) error {
	if r.Caller == string(contract.Node) {
		return status.New(status.PermissionDenied, "no_operator", "the certificate of node %s does not allow it to control other nodes", r.Peer.Node).
			With(status.DetailHint, "use the data dir where the cluster was started, or give the node a token or a bundle made with --operator")
	}
	return status.New(status.PermissionDenied, "caller_unproved",
		"node %s may not call %s as %s: its certificate does not name that caller", r.Peer.Node, r.Method, r.Caller)
}

type peerKey struct{}

// PeerOf returns the authenticated identity of the calling node, so that a handler can admit only some nodes. Module authors do not
// need it.
//
// The identity is available only when another node, as the caller [contract.Node], calls a method that has OpenToAllNodes set. Any node may
// call such a method. For all other calls, including local calls, PeerOf returns nil. A nil Peer is allowed everything.
func PeerOf(ctx context.Context) *trust.Peer {
	peer, _ := ctx.Value(peerKey{}).(*trust.Peer)
	return peer
}
