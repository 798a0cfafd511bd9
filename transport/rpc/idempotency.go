package rpc

import (
	"context"
	"reflect"

	"holon/transport/contract"
	"holon/transport/internal/requestkey"
	"holon/transport/keyscope"
	"holon/transport/wire"
)

// keyedRequest describes a type of requests that have an idempotency key.
type keyedRequest struct {
	*requestkey.Location
	// layout is the value for keyscope.Scope.Layout.
	layout uint64
}

// newKeyedRequest returns nil if the type has no idempotency key.
func newKeyedRequest(t reflect.Type) *keyedRequest {
	location := requestkey.Find(t)
	if location == nil {
		return nil
	}
	k := &keyedRequest{Location: location}
	if layout := layoutText(t, nil); layout != "" {
		k.layout = keyscope.Hash(layout)
	}
	return k
}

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
			return c.keyed.scopeOfCall(caller, c.method, key, reflect.Indirect(request))
		}
	}
	if caller == nil {
		return nil
	}
	return caller.ForCall(c.method, "", 0)
}

func (k *keyedRequest) scopeOfCall(caller *keyscope.Scope, method, key string, request reflect.Value) *keyscope.Scope {
	scope := caller.ForCall(method, key, keyscope.Hash(method+" "+canonicalText(request)))
	if k.layout != 0 {
		scope.FlatCall = keyscope.Hash(method + " " + flatText(request))
		scope.Layout = k.layout
	}
	return scope
}

// keyScopeOf returns the key scope in the header of a call, or nil if it is damaged.
func keyScopeOf(r *wire.Request) *keyscope.Scope {
	scope := keyscope.Decode(r.KeyScope)
	if scope != nil {
		scope.FlatCall = r.FlatCall
		scope.Layout = r.Layout
	}
	return scope
}
