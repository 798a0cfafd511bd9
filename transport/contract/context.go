package contract

import "context"

// scopeContext is a context that carries all of holon's values at once. Every call between modules reads them. The scopeContext is
// usually the outermost context, so a type assertion finds them without a search through the parents.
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

// emptyScope is the scope of a context that has none. It must not be modified.
var emptyScope scope

type scopeKey struct{}

// Value returns s for scopeKey, so that scopeOf can find s below other contexts.
func (s *scopeContext) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// scopeOf returns the scope of ctx, or emptyScope if it has none. The caller must not modify the result.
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
// open, and caused is true if the work is done because of an event. journal is nil if the context has none.
func CallState(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	s := scopeOf(ctx)
	return s.tx != nil, s.cause != "", s.journal
}

// WithPrincipal returns a context in which work is done on behalf of p. Modules on other machines accept p only if it arrived with a
// request, and is exactly as [PrincipalOf] returned it.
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

// WithCause returns a context for work that is done because of the event with the given id. It is for the kernel.
func WithCause(ctx context.Context, event string) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.cause = event
	return s
}

// CauseOf returns the id of the event that has caused the context's work, or "" if no event has.
func CauseOf(ctx context.Context) string { return scopeOf(ctx).cause }
