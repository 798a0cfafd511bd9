package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/modules"
	"holon/modules/storage"
)

// Params holds the parts of the node that Source and Target use.
type Params struct {
	Node modules.Node
	// MinFreeBytes is how much space a copy must leave free on the target's disk.
	MinFreeBytes int64
	Modules      Modules
	Journal      *moves.Journal
	Tracker      *Tracker
	Peers        admin.MovePeerClient
	// ReserveModule blocks restarts and other moves of a module until release is called. doing, such as "moving", appears in their
	// errors.
	ReserveModule func(module, doing string) (release func(), err error)
	// HoldBackups makes new backups wait until release is called. It returns ok = false while a backup is running.
	HoldBackups func() (release func(), ok bool)
	// NewestBackup finds another node's continuous backup of a module. It returns the backup's address and the time of its last
	// change. The address is "" if this node finds no such backup.
	NewestBackup func(ctx context.Context, node, module string) (address string, at time.Time)
	// HasOnDemandBackup reports whether holon backup has been used on this node.
	HasOnDemandBackup func() bool
	// NodeSettings holds the node's settings that affect the backup and the events of every module.
	NodeSettings map[string]string
	Timing       Timing
}

// Modules controls the node's modules, and announces changes to the cluster. [LocalModules] implements it.
//
// A module is prepared when it is wired but not yet part of the node. It is placed when it is part of the node, whether it runs or
// not.
type Modules interface {
	// CheckReady returns an error while the node is starting, draining or stopping.
	CheckReady() error
	// CanMove returns an error if the module cannot move between nodes at all.
	CanMove(module string) error
	// State reports whether the module is placed on this node, and whether it is running.
	State(module string) (placed, running bool)
	// Store returns the database of a placed or prepared module, or nil if it has none.
	Store(module string) *storage.DB
	// ModuleSettings returns the settings of a module and of its outlets and inlets, with secrets hidden.
	ModuleSettings(module string) map[string]string

	// Prepare wires a module that is about to move here. The module is not yet visible to calls or to other nodes.
	Prepare(ctx context.Context, module string) error
	// Start starts a prepared or held module, and announces it to all nodes. After an error the module is placed but stopped.
	Start(ctx context.Context, module string) error
	// Hold makes new calls to a module wait, stops the module and closes its store. It returns when calls began to wait. After an
	// error the module serves as before.
	Hold(ctx context.Context, module string) (since time.Time, err error)
	// ReleaseHome gives up this node's claim to the module's SQLite file, so that the node named to can serve the module.
	ReleaseHome(ctx context.Context, module, to string)
	// Remove removes a module from the node. If the module is running, Remove stops it first.
	Remove(ctx context.Context, module string)
	// AnnounceRemoval notifies all nodes that this node no longer has the module.
	AnnounceRemoval(ctx context.Context, module string)

	// FindOtherInstance returns another node that has the module now, or "" if there is none. serves is true if calls go to that node.
	FindOtherInstance(module string) (node string, serves bool)
	// LastHome returns the last node that ran the module from its SQLite file, or "" if none is known.
	LastHome(module string) string
}

// Timing holds the timeouts and intervals of a move.
type Timing struct {
	// CallTimeout limits one call to the other node.
	CallTimeout time.Duration
	// LastPagesTimeout limits the transfer of the last pages, during which calls to the module wait.
	LastPagesTimeout time.Duration
	// UnreachableTimeout limits how long the source repeats a message before the hand-over, while the target is unreachable.
	UnreachableTimeout time.Duration
	// CatchUpTimeout limits how long the copy may continue without gaining on the module's writes.
	CatchUpTimeout time.Duration
	// SilenceTimeout limits how long the target keeps a partial copy while the source is unreachable. It also limits how long the
	// source waits for a confirmation when another node serves a module without files.
	SilenceTimeout time.Duration
	// PollInterval is the time between two attempts to reach the other node.
	PollInterval time.Duration
}

// DefaultTiming holds the values that docs/limits.md lists.
var DefaultTiming = Timing{
	CallTimeout: 5 * time.Second, LastPagesTimeout: 1500 * time.Millisecond, UnreachableTimeout: 8 * time.Second, CatchUpTimeout: 30 * time.Second, SilenceTimeout: 20 * time.Second,
	PollInterval: 500 * time.Millisecond,
}

// statusFromRecord returns the initial status of a move, as the Tracker reports it.
func statusFromRecord(r moves.Record, step admin.MoveStep) admin.Move {
	return admin.Move{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind), Step: step, StartedAt: r.RecordedAt}
}

// forceHint returns advice for the operator when the other node of a move stays unreachable.
func forceHint(module, self, other string) string {
	return "start node " + other + ", or repair the network; only if it is gone for good: holon move " + module + " --to " + self + " --force"
}
