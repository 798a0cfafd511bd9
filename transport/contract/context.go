package contract

import "context"

// scopeContext is a context that carries everything of ours at once. It is a type of its own rather than a value in the
// context because every guard of every call looks here: mostly it finds it on top and pays for a type assertion.
type scopeContext struct {
	context.Context
	scope
}

// scope is what a context says of the work done with it.
type scope struct {
	principal Principal
	tx        any
	cause     string
	journal   *Journal
}

// emptyScope is the scope of a context without one; nobody writes to it.
var emptyScope scope

type scopeKey struct{}

// Value finds the scope below other contexts.
func (s *scopeContext) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// scopeOf returns the scope of ctx for reading, the zero scope for none.
func scopeOf(ctx context.Context) *scope {
	if s, ok := ctx.(*scopeContext); ok {
		return &s.scope
	}
	if s, ok := ctx.Value(scopeKey{}).(*scopeContext); ok {
		return &s.scope
	}
	return &emptyScope
}

// CallState returns at one look what the guard of a call asks of its context: whether a transaction is open, whether an
// event is the cause, and the journal, nil for none.
func CallState(ctx context.Context) (inTransaction, caused bool, journal *Journal) {
	s := scopeOf(ctx)
	return s.tx != nil, s.cause != "", s.journal
}

// WithPrincipal returns a context in which work is done for p. Modules on other machines believe only a principal that has come with a
// request, as PrincipalOf returns it.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.principal = p
	return s
}

// PrincipalOf returns the user of the context's request, or the zero Principal if it is anonymous.
func PrincipalOf(ctx context.Context) Principal { return scopeOf(ctx).principal }

// WithinTransaction marks a context as that of an open transaction. A call made with it is refused: a transaction
// that waits for another module holds everyone who waits for the transaction. tx is how whoever began it knows it
// again; it is not nil.
func WithinTransaction(ctx context.Context, tx any) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.tx = tx
	return s
}

// TransactionOf returns what WithinTransaction was given, nil outside a transaction.
func TransactionOf(ctx context.Context) any { return scopeOf(ctx).tx }

// InTransaction reports whether ctx belongs to an open transaction.
func InTransaction(ctx context.Context) bool { return TransactionOf(ctx) != nil }

// WithCause returns a context in which work is done because of the event with this id.
func WithCause(ctx context.Context, event string) context.Context {
	s := &scopeContext{Context: ctx, scope: *scopeOf(ctx)}
	s.cause = event
	return s
}

// CauseOf returns the id of the event that the work is done because of, "" when it is no event.
func CauseOf(ctx context.Context) string { return scopeOf(ctx).cause }
