package callctx

import "context"

// requestValuesContext is a context that carries the user, the transaction and holon's other per-request values in one struct. Every
// call between modules reads these values. This context is usually the outermost, so a type assertion finds the values without
// searching the parents.
type requestValuesContext struct {
	context.Context
	requestValues
}

// requestValues holds the values that holon keeps in a context.
type requestValues struct {
	// principal points to a contract.Principal, or is nil.
	principal any
	tx        any
	cause     string
	journal   *Journal
	keyScope  any
	// isBackground is set by InBackground.
	isBackground bool
	// declared holds the encoded values of ContextValue.
	declared string
	// actor is set by WithActor.
	actor *Actor
}

// emptyRequestValues is used for a context that carries no user, transaction or other holon values. It must not be modified.
var emptyRequestValues requestValues

type requestValuesKey struct{}

// Value returns s itself for the key requestValuesKey. The user and the other values in s can thus be found even if other contexts
// wrap s.
func (s *requestValuesContext) Value(key any) any {
	if key == (requestValuesKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// requestValuesOf returns the user and holon's other per-request values from ctx, or emptyRequestValues if ctx carries none. The
// caller must not modify the result.
func requestValuesOf(ctx context.Context) *requestValues {
	if s, ok := ctx.(*requestValuesContext); ok {
		return &s.requestValues
	}
	if s, ok := ctx.Value(requestValuesKey{}).(*requestValuesContext); ok {
		return &s.requestValues
	}
	return &emptyRequestValues
}

// CallState returns the values of ctx that holon checks before each call to a module, in one lookup. inTransaction is true if a
// transaction is open. caused is true if ctx belongs to background work, such as the handling of an event, or to a request with an
// idempotency key. journal records the request's calls, and may be nil.
func CallState(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	s := requestValuesOf(ctx)
	return s.tx != nil, s.cause != "" || s.isBackground || s.keyScope != nil, s.journal
}

// principalContext is a context that embeds its user, so that the two need only one allocation.
type principalContext[P any] struct {
	requestValuesContext
	user P
}

// WithUser returns a context with the user p. P is contract.Principal, whose package imports this one.
func WithUser[P any](ctx context.Context, p P) context.Context {
	c := &principalContext[P]{requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}, p}
	c.principal = &c.user
	return &c.requestValuesContext
}

// UserOf returns the user that was passed to [WithUser], or the zero P.
func UserOf[P any](ctx context.Context) (p P) {
	if user := requestValuesOf(ctx).principal; user != nil {
		return *user.(*P)
	}
	return p
}

// WithinTransaction marks a context as belonging to an open transaction. tx identifies the transaction to
// the code that began it, and must not be nil.
//
// Calls to other modules with such a context are rejected. A transaction that waited for another module would block all work that
// waits for the transaction.
func WithinTransaction(ctx context.Context, tx any) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.tx = tx
	return s
}

// TransactionOf returns the value that was passed to [WithinTransaction], or nil outside a transaction.
func TransactionOf(ctx context.Context) any { return requestValuesOf(ctx).tx }

// InTransaction reports whether ctx belongs to an open transaction.
func InTransaction(ctx context.Context) bool { return TransactionOf(ctx) != nil }

// WithCause returns a context that records the id of the event that is being handled.
func WithCause(ctx context.Context, event string) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.cause = event
	s.keyScope = nil
	return s
}

// CauseOf returns the id of the event that has caused the context's work, or "" if no event has.
func CauseOf(ctx context.Context) string { return requestValuesOf(ctx).cause }

// InBackground marks the context of work that no request has started, such as a schedule. The context of an event needs no mark.
func InBackground(ctx context.Context) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.isBackground = true
	s.keyScope = nil
	return s
}

// IsBackground reports whether ctx comes from [InBackground], or belongs to the handling of an event.
func IsBackground(ctx context.Context) bool {
	s := requestValuesOf(ctx)
	return s.isBackground || s.cause != ""
}

// WithKeyScope returns a context that describes the work in which idempotency keys are used.
func WithKeyScope(ctx context.Context, scope any) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.keyScope = scope
	return s
}

// KeyScopeOf returns the value that was passed to [WithKeyScope], or nil.
func KeyScopeOf(ctx context.Context) any { return requestValuesOf(ctx).keyScope }

// EncodedValuesOf returns all values of [ContextValue] in ctx, as a URL query of JSON texts. A name has a second entry if its value
// has MayDiffer.
func EncodedValuesOf(ctx context.Context) string { return requestValuesOf(ctx).declared }

// WithEncodedValues returns a context whose values are exactly those in a result of [EncodedValuesOf].
func WithEncodedValues(ctx context.Context, encoded string) context.Context {
	if EncodedValuesOf(ctx) == encoded {
		return ctx
	}
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.declared = encoded
	return s
}
