package move

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir/moves"
	"holon/modules"
	"holon/modules/runtime/db/moduledb"
)

// Params holds the dependencies for moving modules to and from this node.
type Params struct {
	Node modules.Node
	// MinFreeBytes is how much space a copy must leave free on the target's disk.
	MinFreeBytes int64
	Modules      Modules
	Journal      *moves.Journal
	Tracker      *ProgressTracker
	Peers        admin.MovePeerClient
	// ReserveModule makes restarts and other moves of a module fail until the caller calls release. Their error says what the caller
	// is doing, such as "moving".
	ReserveModule func(module, doing string) (release func(), err error)
	// HoldBackups makes new backups wait until release is called. It returns ok = false while a backup is running.
	HoldBackups func() (release func(), ok bool)
	// NewestBackup finds another node's continuous backup of a module. It returns the backup's address and the time of its last
	// change. The address is "" if this node finds no such backup.
	NewestBackup func(ctx context.Context, node, module string) (address string, at time.Time)
	// HasOnDemandBackup reports whether an operator has run `holon backup` on this node.
	HasOnDemandBackup func() bool
	// NodeSettings holds the node's settings that affect the backup, the events and the mails of every module.
	NodeSettings map[string]string
	// MailModules names the modules that may send mail.
	MailModules []string
	// IgnoresDatabaseURL is true if the variable DATABASE_URL is set, and no setting says whether it is meant for the node.
	IgnoresDatabaseURL bool
	Timing             Timing
}

// Modules lets a move start, stop and remove this node's modules, and announce that to the cluster. [LocalModules] implements it.
//
// A "prepared" module is constructed, but does not belong to the node yet. A "placed" module belongs to the node, whether it is
// running or stopped.
type Modules interface {
	// CheckReady returns an error while the node is starting, draining or stopping.
	CheckReady() error
	// CanMove returns an error if the module cannot move between nodes at all.
	CanMove(module string) error
	// State reports whether the module belongs to this node (placed), and whether it is running.
	State(module string) (placed, running bool)
	// Store returns the database of a module that is on this node or about to move here. It returns nil if the module has no database.
	Store(module string) *moduledb.DB
	// ModuleSettings returns a module's settings, including those of its connections to brokers and webhooks. Secrets are hidden.
	ModuleSettings(module string) map[string]string

	// Prepare constructs a module that is about to move here, without starting it. Callers and other nodes cannot see the module yet.
	Prepare(ctx context.Context, module string) error
	// Start starts a module after Prepare or PauseAndStop, and announces it to all nodes. After an error the module belongs to this node, but
	// is stopped.
	Start(ctx context.Context, module string) error
	// PauseAndStop makes new calls to a module wait, stops the module and closes its database. The result is the time at which calls began to
	// wait. After an error the module serves as before.
	PauseAndStop(ctx context.Context, module string) (since time.Time, err error)
	// ReleaseOwnership withdraws this node's exclusive right to run a module on SQLite, so that the target node can run it.
	ReleaseOwnership(ctx context.Context, module, to string)
	// Remove removes a module from the node. If the module is running, Remove stops it first.
	Remove(ctx context.Context, module string)
	// AnnounceRemoval notifies all nodes that this node no longer has the module.
	AnnounceRemoval(ctx context.Context, module string)

	// FindOtherInstance returns another node that has the module now, or "" if there is none. serves is true if calls go to that node.
	FindOtherInstance(module string) (node string, serves bool)
	// LastSQLiteOwner returns the last node that ran the module from its SQLite file, or "" if none is known.
	LastSQLiteOwner(module string) string
}

// Timing holds the timeouts and intervals of a move.
type Timing struct {
	// CallTimeout limits one call to the other node.
	CallTimeout time.Duration
	// LastPagesTimeout limits the transfer of the last pages, during which calls to the module wait.
	LastPagesTimeout time.Duration
	// UnreachableTimeout limits how long the sending node retries an unreachable target during the copy, before it aborts the move.
	UnreachableTimeout time.Duration
	// CatchUpTimeout limits how long a database copy may continue while the amount left to copy does not shrink.
	CatchUpTimeout time.Duration
	// SilenceTimeout limits how long the receiving node keeps a partial copy while the sending node is unreachable.
	//
	// It also limits the sender's wait for a confirmation, if the module has no SQLite file. After this time, the move counts as done
	// if any other node serves the module.
	SilenceTimeout time.Duration
	// PollInterval is the time between two attempts to reach the other node.
	PollInterval time.Duration
}

// DefaultTiming holds the timeouts and intervals that moves use in production. docs/limits.md lists those that fail a move.
var DefaultTiming = Timing{
	CallTimeout: 5 * time.Second, LastPagesTimeout: 1500 * time.Millisecond, UnreachableTimeout: 8 * time.Second, CatchUpTimeout: 30 * time.Second, SilenceTimeout: 20 * time.Second,
	PollInterval: 500 * time.Millisecond,
}

// statusFromRecord converts the on-disk record of a move to the initial status that the admin API shows.
func statusFromRecord(r moves.Record, step admin.MoveStep) admin.Move {
	return admin.Move{ID: r.ID, Module: r.Module, From: r.From, To: r.To, Kind: admin.MoveKind(r.Kind), Step: step, StartedAt: r.RecordedAt}
}

// unreachableNodeHint returns advice for the operator when the other node of a move stays unreachable.
func unreachableNodeHint(module, self, other string) string {
	return "start node " + other + ", or repair the network; only if it is gone for good: holon move " + module + " --to " + self + " --force"
}
