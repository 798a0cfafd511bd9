package dispatch

import (
	"context"
	"encoding/binary"
	"reflect"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/callhash"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/peers/wire"
)

// hasIdempotencyKey reports whether the request carries an idempotency key of its own to the other node. Such a call is safe to retry.
func (c *boundCall[Req, Resp]) hasIdempotencyKey(req *Req) bool {
	return c.repeatsWithKey && c.keyed.KeyIn(reflect.ValueOf(req).Elem()) != ""
}

// calleeContext returns the context of a call that has an idempotency key, or whose caller has a key scope or works in the background.
func (c *boundCall[Req, Resp]) calleeContext(ctx context.Context, req Req) context.Context {
	scope := c.calleeScope(keyscope.Of(ctx), req)
	if scope == nil {
		return ctx
	}
	if callctx.CauseOf(ctx) != "" {
		ctx = callctx.WithCause(ctx, "") // the cause is not sent to other nodes, so a local handler must not see it either
	}
	return callctx.WithKeyScope(ctx, scope)
}

// calleeScope returns the key scope of the called method. It is nil if the caller has no scope and the request no key.
func (c *boundCall[Req, Resp]) calleeScope(caller *keyscope.Scope, req Req) *keyscope.Scope {
	if c.keyed != nil {
		request := reflect.ValueOf(req)
		if key := c.keyed.KeyIn(request); key != "" && len(key) <= contract.MaxOnceKey {
			call := callhash.New(c.method, request)
			scope := caller.ForCall(c.method, key, call.Hash())
			scope.Method = &c.slot.info
			scope.Request = call
			return scope
		}
	}
	if caller == nil {
		return nil
	}
	scope := caller.ForCall(c.method, "", 0)
	scope.Method = &c.slot.info
	return scope
}

// keyOrigin is the content of wire.Request.KeyOrigin. A later release may add fields at the end.
type keyOrigin struct {
	Origin    uint64
	Request   callhash.Version
	ReusesKey bool
	Source    keyscope.Source
}

// sendScope puts the key scope of a call, which may be nil, into its header.
func sendScope(r *wire.Request, scope *keyscope.Scope) {
	if scope == nil {
		return
	}
	sent := keyOrigin{Origin: scope.Origin, ReusesKey: scope.ReusesKey, Source: scope.Source()}
	if scope.Request != nil {
		sent.Request = scope.Request.Version()
	}
	encoded, _ := binary.Append(nil, binary.BigEndian, sent) // fails only for a type without a fixed size
	r.KeyOrigin = string(encoded)
	r.KeyScope = scope.Encode()
}

// receivedScope returns the key scope of a call from another node, or nil if it is damaged.
func receivedScope[Req any](r *wire.Request, method *contract.Info, req Req, caller checkedFields) *keyscope.Scope {
	scope := keyscope.Decode(r.KeyScope)
	if scope == nil {
		return nil
	}
	var sent keyOrigin
	padded := make([]byte, binary.Size(sent)) // the fields that an earlier release does not send stay zero
	copy(padded, r.KeyOrigin)
	_, _ = binary.Decode(padded, binary.BigEndian, &sent) // it has the right size
	scope.Origin = sent.Origin
	scope.ReusesKey = sent.ReusesKey
	scope.IsBackground = sent.Source == keyscope.Background
	scope.IsUnmarked = sent.Source == keyscope.Unknown
	scope.Method = method
	scope.CallerContract = caller.contract
	if scope.Key != "" {
		scope.Request = callhash.New(method.Name, reflect.ValueOf(req))
		scope.Request.SetSender(scope.Call, sent.Request, caller.request)
	}
	return scope
}
