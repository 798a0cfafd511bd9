package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/modules"
	"holon/modules/storage"
)

// Params are what Source and Target need of their node.
type Params struct {
	Node modules.Node
	// MinFree is how many bytes a copy leaves free on its disk.
	MinFree int64
	Modules Modules
	Book    *moves.Journal
	Journal *Journal
	Peers   admin.MovePeers
	// Reserve keeps restarts and other moves from a module.
	Reserve func(module, doing string) (release func(), err error)
	// HoldBackups has new backups wait until release is called. It fails while one runs.
	HoldBackups func() (release func(), ok bool)
	// NewestBackup returns the address and the last instant of another node's continuous backup of a module, "" if this node finds none.
	NewestBackup func(ctx context.Context, node, module string) (address string, at time.Time)
	// BackedUp reports whether holon backup has been used on this node.
	BackedUp func() bool
	// NodeSettings are the node's settings that affect every module's backup and events.
	NodeSettings map[string]string
	Limits       Limits
}

// Modules are those of the node, and what the cluster is told of them. Local is the implementation.
type Modules interface {
	// Steady returns an error while the node starts, drains or stops.
	Steady() error
	CanMove(module string) error
	// State reports whether the node has a module, and whether that runs.
	State(module string) (placed, running bool)
	// Store returns the database of a placed or a prepared module, nil for none.
	Store(module string) *storage.DB
	// Settings returns those that belong to a module, with secrets hidden.
	Settings(module string) map[string]string

	// Prepare wires a module that is to come. It shows nowhere yet.
	Prepare(ctx context.Context, module string) error
	// Start starts a prepared or a held module, and tells all nodes. After an error the module is placed and stopped.
	Start(ctx context.Context, module string) error
	// Hold stops a module and closes its store, and returns since when calls wait. After an error the module serves as before.
	Hold(ctx context.Context, module string) (since time.Time, err error)
	// Release ends this node's time as the home of a module's file.
	Release(ctx context.Context, module, to string)
	// Remove takes a module off the node, and stops it first if it runs.
	Remove(ctx context.Context, module string)
	// Withdraw tells all nodes that the node does not have a module.
	Withdraw(ctx context.Context, module string)

	// Elsewhere returns another node of the cluster that has a module now, "" for none, and whether calls go there.
	Elsewhere(module string) (node string, serves bool)
	// LastHome returns the node that has had a module's file last, "" for none.
	LastHome(module string) string
}

// Limits are the times of a move.
type Limits struct {
	// Call bounds one call to the other node.
	Call time.Duration
	// Last is how long the target has for the last pages, while calls wait.
	Last time.Duration
	// Unreachable is how long the source repeats a message before the hand-over.
	Unreachable time.Duration
	// Converge is how long the copy may go on without getting ahead of the module's writes.
	Converge time.Duration
	// Forsaken is how long a target keeps a partial copy when its source is silent.
	Forsaken time.Duration
	// Poll is the time between two attempts to reach the other node.
	Poll time.Duration
}

// DefaultLimits are those of docs/limits.md.
var DefaultLimits = Limits{
	Call: 5 * time.Second, Last: 1500 * time.Millisecond, Unreachable: 8 * time.Second, Converge: 30 * time.Second, Forsaken: 20 * time.Second,
	Poll: 500 * time.Millisecond,
}

// moveOf is a record as the journal shows it.
func moveOf(r moves.Record, step admin.MoveStep) admin.Move {
	return admin.Move{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind), Step: step, StartedAt: r.At}
}

// forceHint is the way on when the other node of a move does not come back.
func forceHint(module, self, other string) string {
	return "start node " + other + ", or mend the network; only if it is gone for good: holon move " + module + " --to " + self + " --force"
}
