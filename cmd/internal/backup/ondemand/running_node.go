package ondemand

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/modules"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Params are the dependencies of a Manager.
type Params struct {
	Node   modules.Node
	Folder *datadir.NodeDir
	// Stores returns the stores of the modules that the node currently runs.
	Stores func() []*moduledb.DB
	// Topology returns a description of the cluster's nodes and stores, which is saved with the backup. It is a topology.Snapshot as
	// JSON.
	Topology func() json.RawMessage
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	// MinFree is the number of bytes that a backup must leave free on its disk.
	MinFree int64
	Log     *slog.Logger
}

// Manager takes backups of a running node, and reports the last backup and the last failure.
type Manager struct {
	Params

	last     atomic.Pointer[admin.LastBackup]
	failures prometheus.Counter
	// lastFailure describes the last attempt if it failed. It is nil after a successful backup.
	lastFailure atomic.Pointer[admin.BackupFault]

	// running counts the backups in progress. stopped is a context that the method Stop cancels, which aborts those backups.
	running wake.InFlight
	stopped context.Context
	stop    context.CancelFunc
	// storesMu is read-locked by each backup, and locked while a module's store is replaced.
	storesMu sync.RWMutex
}

// NewManager reads the record of the last backup and registers the metrics.
func NewManager(p Params, r prometheus.Registerer) (*Manager, error) {
	m := &Manager{Params: p, failures: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "holon_backup_failures_total", Help: "Backups of this node that were begun and not finished.",
	})}
	m.stopped, m.stop = context.WithCancel(context.Background())
	m.last.Store(m.loadLastBackup())
	taken := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holon_backup_taken_timestamp_seconds", Help: "The instant of the last backup of this node, 0 for none.",
	}, func() float64 {
		if last := m.last.Load(); last != nil {
			return float64(last.TakenAt.UnixMilli()) / 1000
		}
		return 0
	})
	return m, errors.Join(r.Register(m.failures), r.Register(taken))
}

// LastBackup returns the last backup and the failure of the last attempt. Each is nil if there is none.
func (m *Manager) LastBackup() (*admin.LastBackup, *admin.BackupFault) {
	return m.last.Load(), m.lastFailure.Load()
}

// TryPauseBackups makes new backups wait until release is called. If a backup is running, ok is false and release must not be called.
func (m *Manager) TryPauseBackups() (release func(), ok bool) {
	return m.storesMu.Unlock, m.storesMu.TryLock()
}

// TakeBackup handles a backup request to the node's admin endpoint, and returns an admin.BackupReply. The backup is canceled when ctx ends
// or the node stops.
func (m *Manager) TakeBackup(ctx context.Context, req admin.BackupRequest) (any, error) {
	m.storesMu.RLock()
	defer m.storesMu.RUnlock()
	stores := slices.DeleteFunc(slices.Clone(m.Stores()), (*moduledb.DB).Shared)
	switch {
	case !filepath.IsAbs(req.To):
		return nil, status.New(status.Invalid, "", "to must be an absolute path, not %q", req.To)
	case len(stores) == 0 && len(m.Stores()) > 0:
		return nil, status.New(status.Invalid, "", "this node's modules keep their data in PostgreSQL: back it up with pg_dump")
	case len(stores) == 0:
		return nil, status.New(status.Invalid, "", "this node runs no module that keeps data")
	case !m.Ready() || !m.running.Begin():
		return nil, status.New(status.Unavailable, "", "the node is starting or stopping")
	}
	defer m.running.End()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.stopped, cancel)()
	manifest, err := backup.Take(ctx, backup.Params{
		Stores: stores, To: req.To, Node: m.Node.Name, Version: m.Node.Version, Reserve: m.MinFree,
		Topology: m.Topology(), Summary: eventlog.Summary, Log: m.Log,
	})
	if err != nil {
		return nil, m.recordFailure(ctx, req.To, err)
	}
	m.lastFailure.Store(nil)
	last := &admin.LastBackup{Dir: req.To, TakenAt: manifest.TakenAt, Modules: manifest.Modules()}
	m.last.Store(last)
	writeLastBackup(last, m.Log, func(text []byte) error { return m.Folder.WriteFile(lastBackupFile, text) })
	return admin.BackupReply{Dir: req.To, SameDisk: sameDisk(req.To, m.Node.DataDir), Manifest: manifest}, nil
}

// sameDisk reports whether two folders are on the same file system. It returns false if either cannot be accessed.
func sameDisk(a, b string) bool {
	var one, other syscall.Stat_t
	return syscall.Stat(a, &one) == nil && syscall.Stat(b, &other) == nil && one.Dev == other.Dev
}

// recordFailure counts, logs and stores a failed backup, and returns the error for the client.
func (m *Manager) recordFailure(ctx context.Context, to string, err error) error {
	statusErr := toStatusError(err)
	if statusErr.Code == status.Invalid { // the request was refused before the backup began
		return statusErr
	}
	m.failures.Inc()
	f := &admin.BackupFault{Dir: to, At: time.Now().UTC().Truncate(time.Second), Reason: err.Error()}
	level := slog.LevelWarn
	if damaged, ok := errors.AsType[*store.CorruptError](err); ok {
		level, f.DamagedModule = slog.LevelError, damaged.Module
	}
	m.lastFailure.Store(f)
	m.Log.Log(ctx, level, "backup failed", "to", to, "err", err)
	return statusErr
}

// Stop cancels the running backups, and waits until they have removed their partial files.
func (m *Manager) Stop() {
	m.running.Close()
	m.stop()
	<-m.running.Idle()
}

// toStatusError converts the error of a backup into a status error with a hint. It keeps the full message, because only the node's
// operator can request a backup.
func toStatusError(err error) *status.Error {
	code, reason, hint := status.Internal, "", ""
	target, badTarget := errors.AsType[*backup.TargetError](err)
	_, noSpace := errors.AsType[*backup.NoSpaceError](err)
	_, locked := errors.AsType[*disk.LockedError](err)
	switch {
	case badTarget && target.Err != nil:
		code, hint = status.Invalid, "give that user write access, or choose another folder"
	case badTarget:
		code, hint = status.Invalid, "choose a new folder inside an existing one"
	case noSpace:
		code, hint = status.StorageFull, "free space there, or choose another disk; a backup always leaves data.min_free free"
	case locked:
		code = status.Conflict
	case errors.Is(err, store.ErrCorrupt):
		reason, hint = admin.CodeDataCorrupt, "an earlier backup may be valid: check it with holon restore --dry-run --from and its folder"
	case status.From(err).Reason == "storage_closed":
		code, hint = status.Unavailable, "holon health says why that module is stopped, and holon restart MODULE starts it"
	case errors.Is(err, context.Canceled):
		code = status.Canceled
	default:
		code = status.From(err).Code
	}
	e := status.New(code, reason, "%v", err)
	if hint != "" {
		e = e.With(status.DetailHint, hint)
	}
	return e
}
