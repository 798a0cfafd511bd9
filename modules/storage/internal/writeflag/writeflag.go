// Package writeflag defines context flags that tell package storage how to treat a write. It is machinery of storage and its
// subpackages, and is internal so that modules cannot set the flags.
package writeflag

import "context"

// Flag is a property of the writes that use a context.
type Flag uint8

const (
	// Upkeep flags a write that a store makes even while its module is unused. The write runs like any other, but it does not
	// cause the module's histograms to be exported.
	Upkeep Flag = iota
	// Interruptible flags a write that runs event handlers, whose context may end in the middle of a statement. SQLite then rolls
	// back the whole transaction, so its writer runs such a write before the others that share the transaction. On both engines,
	// the flag also lets a context cancel the write's statements through storage.SQL.
	Interruptible
	// AnyOrder flags a commit statement that reads nothing that other writes change. On PostgreSQL, the statements of other writes
	// may then run before it, in the same group.
	AnyOrder
)

// Set returns a copy of ctx that has the flag.
func (f Flag) Set(ctx context.Context) context.Context { return context.WithValue(ctx, f, true) }

// IsSet reports whether ctx has the flag.
func (f Flag) IsSet(ctx context.Context) bool { return ctx.Value(f) != nil }
