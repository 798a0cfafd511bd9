// Package writeflag defines context flags that tell package moduledb how to treat a write. It is machinery of storage and of flows, and is
// internal so that modules cannot set the flags.
package writeflag

import "context"

// Flag is an option that a caller sets on a context. It changes how package moduledb runs the writes that use this context.
type Flag uint8

const (
	// Upkeep flags a housekeeping write, which happens even while the module is unused. A module's storage histograms are exported
	// only once the module has been used, and such a write does not count as use.
	Upkeep Flag = iota
	// Interruptible flags a write that may be cancelled in the middle of a statement, such as a write that runs event handlers.
	//
	// With modules.SharedCommits, SQLite runs several writes in one transaction, and a cancelled statement rolls back all of them. So flagged
	// writes run before the others. The flag also lets a context cancel the statements that the write runs through moduledb.SQL.
	Interruptible
	// Priority flags a write that runs queued event handlers. On PostgreSQL it does not queue behind other writes for a session,
	// and gets a connection first until such work has half of them.
	Priority
	// RunsTwiceInTests flags a write whose function has the rules of storage.Transact.
	RunsTwiceInTests
	// MayShareCommit flags a write that runs none of the module's code or SQL. On PostgreSQL it may share a commit without the
	// module's declaration.
	MayShareCommit
	// MayRunLate flags the statements of a handler in a batch. PostgreSQL may get its INSERTs, UPDATEs and DELETEs after they have returned.
	MayRunLate
	// MayBecomeWrite flags a query whose caller runs it again as a write, if it calls a function that may write.
	MayBecomeWrite
	// WaitsForStandby flags bookkeeping that, like a module's write, must leave the pool's last connection to reads.
	WaitsForStandby
)

// Set returns a copy of ctx that has the flag.
func (f Flag) Set(ctx context.Context) context.Context { return context.WithValue(ctx, f, true) }

// IsSet reports whether ctx has the flag.
func (f Flag) IsSet(ctx context.Context) bool { return ctx.Value(f) != nil }
