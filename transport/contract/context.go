package contract

import "context"

// scopeContext is a context that carries the principal and holon's other request values in one struct. Every call between modules
// reads these values. The scopeContext is usually the outermost context, so a type assertion finds them without a search through the
// parents.
type scopeContext struct {
	context.Context
	scope
}

// scope holds the values that holon keeps in a context.
type scope struct {
	principal Principal
	tx        any
	cause     string
	journal   *Journal
}

// emptyScope stands in for holon's request values if a context carries none. It must not be modified.
var emptyScope scope

type scopeKey struct{}

// Value returns s itself for the key scopeKey, so that holon's request values can be found when other contexts wrap s.
func (s *scopeContext) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// scopeOf returns the principal and holon's other request values from ctx, or emptyScope if ctx carries none. The caller must not
// modify the result.
func scopeOf(ctx context.Context) *scope {
	if s, ok := ctx.(*scopeContext); ok {
		return &s.scope
	}
	if s, ok := ctx.Value(scopeKey{}).(*scopeContext); ok {
		return &s.scope
	}
	return &emptyScope
}

// CallState returns, in one lookup, the values of ctx that the kernel checks before a call. inTransaction is true if a transaction is
// open. caused is true if the work is done because of an event. journal records the request's calls, and may be nil.
func CallState(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	s := scopeOf(ctx)
	return s.tx != nil, s.cause != "", s.journal
}

// WithPrincipal returns a context in which work is done on behalf of the user p. Modules on other machines accept p only with a
// gateway's signature. So p must be the unchanged result of [PrincipalOf] for an incoming request.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.principal = p
	return s
}

// PrincipalOf returns the user on whose behalf the context's request is made. For an anonymous request it returns the zero Principal.
func PrincipalOf(ctx context.Context) Principal { return scopeOf(ctx).principal }

// WithinTransaction marks a context as belonging to an open transaction. Calls to other modules with such a context are rejected,
// because a transaction that waits for another module blocks everything that waits for the transaction. tx identifies the transaction
// to the code that began it, and must not be nil. It is for the kernel.
func WithinTransaction(ctx context.Context, tx any) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.tx = tx
	return s
}

// TransactionOf returns the value that was passed to [WithinTransaction], or nil outside a transaction.
func TransactionOf(ctx context.Context) any { return scopeOf(ctx).tx }

// InTransaction reports whether ctx belongs to an open transaction.
func InTransaction(ctx context.Context) bool { return TransactionOf(ctx) != nil }

// WithCause returns a context that records the id of the event that is being handled. Only holon itself calls it.
func WithCause(ctx context.Context, event string) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.cause = event
	return s
}

// CauseOf returns the id of the event that has caused the context's work, or "" if no event has.
func CauseOf(ctx context.Context) string { return scopeOf(ctx).cause }
