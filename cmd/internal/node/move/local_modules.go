package move

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/settings"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// LocalModules starts, stops and removes this node's modules on behalf of moves. Its methods are documented on the [Modules]
// interface.
type LocalModules struct {
	Config      *settings.Settings
	Host        *kernel.Host
	StatusTable *kernel.StatusTable
	Cluster     *cluster.Cluster
	Readiness   *lifecycle.State
	Control     *lifecycle.ModuleControl
	// CheckCertificate returns an error if the node's certificate does not allow it to run the module.
	CheckCertificate func(module string) error
	// Announcement returns the description of a local module that this node gossips to its peers.
	Announcement func(module string) cluster.Module
	// OnHandOver is called when this node has given up a module on SQLite. Its second argument names the module's new node. It must
	// not block.
	OnHandOver func(module, to string)
	Log        *slog.Logger
}

func (l *LocalModules) CheckReady() error {
	switch node := l.Readiness.Node; {
	case !l.Readiness.Ready():
		return moveRefusedError("move again when the node is ready", "node %s is starting or stopping", node)
	case !l.Readiness.DrainingSince().IsZero():
		return moveRefusedError("holon undrain "+node, "node %s is draining", node)
	}
	return nil
}

func (l *LocalModules) CanMove(module string) error {
	err := l.Host.CanMove(module)
	if err != nil && module == string(contract.Gateway) {
		return moveRefusedError("start a second one with holon run -m gateway --join ADDRESS, send clients there, and restart this node without gateway in -m",
			"the gateway does not move, because clients know its address")
	}
	return err
}

func (l *LocalModules) Store(module string) *moduledb.DB { return l.Host.Store(module) }

func (l *LocalModules) State(module string) (placed, running bool) {
	placed = slices.Contains(l.Host.Placed(), module)
	return placed, placed && slices.ContainsFunc(l.StatusTable.All(), func(s kernel.ModuleStatus) bool { return s.Module == module && s.State == kernel.Ready })
}

func (l *LocalModules) ModuleSettings(module string) map[string]string {
	prefixes := []string{module + "."}
	brokers := admin.ConfiguredBrokers(l.Config.Placement(), []string{module})
	for _, o := range brokers.Outlets {
		prefixes = append(prefixes, "outlets."+o.Name+".")
	}
	for _, in := range brokers.Inlets {
		prefixes = append(prefixes, "inlets."+in.Name+".")
	}
	own := make(map[string]string)
	for _, e := range l.Config.Entries() {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) }) {
			own[e.Key] = e.Value
		}
	}
	return own
}

func (l *LocalModules) Prepare(ctx context.Context, module string) error {
	if err := l.CheckCertificate(module); err != nil {
		return err
	}
	return l.Host.Prepare(ctx, module)
}

func (l *LocalModules) Start(ctx context.Context, module string) error {
	if err := l.Cluster.Place(l.Announcement(module)); err != nil {
		return err
	}
	defer l.Cluster.PushState(ctx)
	return l.Control.Start(ctx, module)
}

func (l *LocalModules) PauseAndStop(ctx context.Context, module string) (time.Time, error) {
	if _, running := l.State(module); running {
		db := l.Host.Store(module)
		// Write a new version ID into the database, so that the cluster can tell the moved file from older copies.
		//
		// When the disk is nearly full, the store accepts only writes that are marked with write.MarkFreeing. This tiny write frees no
		// space, but is marked too. Otherwise a module could not move off a full disk.
		err := l.Cluster.PrepareHandOver(ctx, module, func(ctx context.Context, h cluster.Home) error {
			return db.RecordHome(write.MarkFreeing(ctx), h.Settled, h.Mark)
		})
		if err != nil {
			return time.Time{}, err
		}
	}
	return l.Host.Hold(ctx, module)
}

func (l *LocalModules) ReleaseOwnership(ctx context.Context, module, to string) {
	l.OnHandOver(module, to)
	l.Cluster.Release(ctx, module, to)
}

func (l *LocalModules) Remove(ctx context.Context, module string) {
	// Stop the module, unless it uses SQLite. Such a module was already stopped before its file was copied, or has never run on this
	// node.
	if db := l.Host.Store(module); (db == nil || db.Shared()) && slices.Contains(l.Host.Placed(), module) {
		if err := l.Host.StopModules(context.WithoutCancel(ctx), module); err != nil {
			l.Log.Warn("a module did not stop cleanly", "module", module, "err", err)
		}
	}
	l.Host.Remove(module)
}

func (l *LocalModules) AnnounceRemoval(ctx context.Context, module string) {
	l.Cluster.Unplace(module)
	l.Cluster.PushState(ctx)
}

func (l *LocalModules) FindOtherInstance(module string) (node string, serves bool) {
	v, home := l.Cluster.View(), l.LastSQLiteOwner(module)
	for _, n := range v.Nodes {
		m, has := n.Module(module)
		if !has || n.Name == v.Self.Name {
			continue
		}
		node = n.Name
		if n.State != cluster.Starting && m.State != cluster.Starting && (m.Shared || home == "" || home == node) {
			return node, true
		}
	}
	return node, false
}

func (l *LocalModules) LastSQLiteOwner(module string) string {
	for _, h := range l.Cluster.Homes() {
		if h.Module == module {
			return h.Node
		}
	}
	return ""
}
