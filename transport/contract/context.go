package contract

import "context"

// requestValuesContext is a context that carries the principal and holon's other request values in one struct. Every call between
// modules reads these values. The requestValuesContext is usually the outermost context, so a type assertion finds them without a
// search through the parents.
type requestValuesContext struct {
	context.Context
	requestValues
}

// requestValues holds the values that holon keeps in a context.
type requestValues struct {
	principal Principal
	tx        any
	cause     string
	journal   *Journal
}

// emptyRequestValues stands in for holon's request values if a context carries none. It must not be modified.
var emptyRequestValues requestValues

type requestValuesKey struct{}

// Value returns s itself for the key requestValuesKey, so that holon's request values can be found when other contexts wrap s.
func (s *requestValuesContext) Value(key any) any {
	if key == (requestValuesKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// requestValuesOf returns the principal and holon's other request values from ctx, or emptyRequestValues if ctx carries none. The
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

// CallState returns, in one lookup, the values of ctx that the kernel checks before a call. inTransaction is true if a transaction is
// open. caused is true if the work is done because of an event. journal records the request's calls, and may be nil.
func CallState(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	s := requestValuesOf(ctx)
	return s.tx != nil, s.cause != "", s.journal
}

// WithPrincipal returns a context in which work is done on behalf of the user p. Modules on other machines accept p only with a
// gateway's signature. So p must be the unchanged result of [PrincipalOf] for an incoming request.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.principal = p
	return s
}

// PrincipalOf returns the user on whose behalf the context's request is made. For an anonymous request it returns the zero Principal.
func PrincipalOf(ctx context.Context) Principal { return requestValuesOf(ctx).principal }

// WithinTransaction marks a context as belonging to an open transaction. Calls to other modules with such a context are rejected,
// because a transaction that waits for another module blocks everything that waits for the transaction. tx identifies the transaction
// to the code that began it, and must not be nil. It is for the kernel.
func WithinTransaction(ctx context.Context, tx any) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.tx = tx
	return s
}

// TransactionOf returns the value that was passed to [WithinTransaction], or nil outside a transaction.
func TransactionOf(ctx context.Context) any { return requestValuesOf(ctx).tx }

// InTransaction reports whether ctx belongs to an open transaction.
func InTransaction(ctx context.Context) bool { return TransactionOf(ctx) != nil }

// WithCause returns a context that records the id of the event that is being handled. Only holon itself calls it.
func WithCause(ctx context.Context, event string) context.Context {
	s := &requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}
	s.cause = event
	return s
}

// CauseOf returns the id of the event that has caused the context's work, or "" if no event has.
func CauseOf(ctx context.Context) string { return requestValuesOf(ctx).cause }
