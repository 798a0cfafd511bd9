// Package interruptible marks the writes that run event handlers, whose context can end in the middle of a statement. SQLite then rolls
// back the whole transaction, so its writer runs them before the other writes that share it. A server is not concerned.
package interruptible

import "context"

type key struct{}

// Mark marks the writes of ctx as interruptible.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx is marked.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
