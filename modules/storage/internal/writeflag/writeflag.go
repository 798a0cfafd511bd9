// Package writeflag defines context flags that tell package storage how to treat a write. It is machinery of storage and its
// subpackages, and is internal so that modules cannot set the flags.
package writeflag

import "context"

// Flag is an option that a caller sets on a context. It changes how package storage runs the writes that use this context.
type Flag uint8

const (
	// Upkeep flags a housekeeping write, which happens even while the module is unused. The write runs like any other, but it does not
	// cause the module's storage histograms to be exported.
	Upkeep Flag = iota
	// Interruptible flags a write whose context may end in the middle of a statement, because it runs event handlers. Such an
	// interruption makes SQLite roll back the whole transaction, which several writes share. So SQLite's writer runs the flagged write
	// before the others. On both engines, the flag also lets a context cancel the write's statements through storage.SQL.
	Interruptible
	// AnyOrder flags a statement that is sent with the commit, and whose result does not depend on other writes. When PostgreSQL
	// commits several writes in one transaction, the statements of the other writes may then run before it.
	AnyOrder
)

// Set returns a copy of ctx that has the flag.
func (f Flag) Set(ctx context.Context) context.Context { return context.WithValue(ctx, f, true) }

// IsSet reports whether ctx has the flag.
func (f Flag) IsSet(ctx context.Context) bool { return ctx.Value(f) != nil }
