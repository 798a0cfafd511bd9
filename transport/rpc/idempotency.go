package rpc

import (
	"context"
	"reflect"

	"holon/transport/contract"
	"holon/transport/internal/callhash"
	"holon/transport/keyscope"
	"holon/transport/shape"
)

// hasIdempotencyKey reports whether the request carries an idempotency key of its own to the other node. Such a call is safe to retry.
func (c *boundCall[Req, Resp]) hasIdempotencyKey(req *Req) bool {
	return c.repeatsWithKey && c.keyed.KeyIn(reflect.ValueOf(req).Elem()) != ""
}

// calleeContext returns the context of a call that has an idempotency key, or whose caller has a key scope or handles an event.
func (c *boundCall[Req, Resp]) calleeContext(ctx context.Context, req Req) context.Context {
	scope := c.calleeScope(keyscope.Of(ctx), req)
	if scope == nil {
		return ctx
	}
	if contract.CauseOf(ctx) != "" {
		ctx = contract.WithCause(ctx, "") // the cause is not sent to other nodes, so a local handler must not see it either
	}
	return contract.WithKeyScope(ctx, scope)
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

// receivedScope returns the key scope of a call from another node, or nil if it is damaged. sentFields are the fields of the request in
// the caller's release, or nil if the caller has not described them.
func receivedScope[Req any](encoded string, method *contract.Info, req Req, sentFields shape.Fields) *keyscope.Scope {
	scope := keyscope.Decode(encoded)
	if scope == nil {
		return nil
	}
	scope.Method = method
	if scope.Key != "" {
		scope.Request = callhash.New(method.Name, reflect.ValueOf(req))
		scope.Request.SetSender(scope.Call, sentFields)
	}
	return scope
}
