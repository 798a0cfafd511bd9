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
	// MinFreeBytes is how many bytes a copy leaves free on its disk.
	MinFreeBytes int64
	Modules      Modules
	Journal      *moves.Journal
	Tracker      *Tracker
	Peers        admin.MovePeers
	// ReserveModule keeps restarts and other moves from a module.
	ReserveModule func(module, doing string) (release func(), err error)
	// HoldBackups has new backups wait until release is called. It fails while one runs.
	HoldBackups func() (release func(), ok bool)
	// NewestBackup returns the address and the last instant of another node's continuous backup of a module, "" if this node finds none.
	NewestBackup func(ctx context.Context, node, module string) (address string, at time.Time)
	// HasOnDemandBackup reports whether holon backup has been used on this node.
	HasOnDemandBackup func() bool
	// NodeSettings are the node's settings that affect every module's backup and events.
	NodeSettings map[string]string
	Timing       Timing
}

// Modules are those of the node, and what the cluster is told of them. Local is the implementation.
type Modules interface {
	// CheckReady returns an error while the node starts, drains or stops.
	CheckReady() error
	CanMove(module string) error
	// State reports whether the node has a module, and whether that runs.
	State(module string) (placed, running bool)
	// Store returns the database of a placed or a prepared module, nil for none.
	Store(module string) *storage.DB
	// ModuleSettings returns those that belong to a module, with secrets hidden.
	ModuleSettings(module string) map[string]string

	// Prepare wires a module that is to come. It shows nowhere yet.
	Prepare(ctx context.Context, module string) error
	// Start starts a prepared or a held module, and tells all nodes. After an error the module is placed and stopped.
	Start(ctx context.Context, module string) error
	// Hold stops a module and closes its store, and returns since when calls wait. After an error the module serves as before.
	Hold(ctx context.Context, module string) (since time.Time, err error)
	// ReleaseHome ends this node's time as the home of a module's file.
	ReleaseHome(ctx context.Context, module, to string)
	// Remove takes a module off the node, and stops it first if it runs.
	Remove(ctx context.Context, module string)
	// AnnounceRemoval tells all nodes that the node does not have a module.
	AnnounceRemoval(ctx context.Context, module string)

	// FindOtherInstance returns another node of the cluster that has a module now, "" for none, and whether calls go there.
	FindOtherInstance(module string) (node string, serves bool)
	// LastHome returns the node that has had a module's file last, "" for none.
	LastHome(module string) string
}

// Timing are the times of a move.
type Timing struct {
	// CallTimeout bounds one call to the other node.
	CallTimeout time.Duration
	// LastPagesTimeout is how long the target has for the last pages, while calls wait.
	LastPagesTimeout time.Duration
	// UnreachableTimeout is how long the source repeats a message before the hand-over.
	UnreachableTimeout time.Duration
	// CatchUpTimeout is how long the copy may go on without getting ahead of the module's writes.
	CatchUpTimeout time.Duration
	// SilenceTimeout is how long a target keeps a partial copy when its source is silent.
	SilenceTimeout time.Duration
	// PollInterval is the time between two attempts to reach the other node.
	PollInterval time.Duration
}

// DefaultTiming are those of docs/limits.md.
var DefaultTiming = Timing{
	CallTimeout: 5 * time.Second, LastPagesTimeout: 1500 * time.Millisecond, UnreachableTimeout: 8 * time.Second, CatchUpTimeout: 30 * time.Second, SilenceTimeout: 20 * time.Second,
	PollInterval: 500 * time.Millisecond,
}

// statusFromRecord is a record as the journal shows it.
func statusFromRecord(r moves.Record, step admin.MoveStep) admin.Move {
	return admin.Move{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind), Step: step, StartedAt: r.RecordedAt}
}

// forceHint is the way on when the other node of a move does not come back.
func forceHint(module, self, other string) string {
	return "start node " + other + ", or repair the network; only if it is gone for good: holon move " + module + " --to " + self + " --force"
}
