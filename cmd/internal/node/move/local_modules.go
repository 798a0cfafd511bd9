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
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
)

// Local is the Modules of a running node.
type Local struct {
	Config    *settings.Settings
	Host      *modules.Host
	Board     *modules.StatusTable
	Cluster   *cluster.Cluster
	Readiness *lifecycle.State
	Runs      *lifecycle.ModuleControl
	// Allows returns an error if the node's certificate does not name a module.
	Allows func(module string) error
	// Announcement is what other nodes are told of a module of this one.
	Announcement func(module string) cluster.Module
	// Left is told when a module's file has been handed over. It must not wait.
	Left func(module, to string)
	Log  *slog.Logger
}

func (l *Local) Steady() error {
	switch node := l.Readiness.Node; {
	case !l.Readiness.Ready():
		return refuse("move when it runs", "node %s is starting or stopping", node)
	case !l.Readiness.DrainingSince().IsZero():
		return refuse("holon undrain "+node, "node %s is draining", node)
	}
	return nil
}

func (l *Local) CanMove(module string) error {
	err := l.Host.CanMove(module)
	if err != nil && module == string(contract.Gateway) {
		return refuse("start a second one with holon run -m gateway --join ADDRESS, send clients there, and restart this node without gateway in -m",
			"the gateway does not move, because clients know its address")
	}
	return err
}

func (l *Local) Store(module string) *storage.DB { return l.Host.Store(module) }

func (l *Local) State(module string) (placed, running bool) {
	placed = slices.Contains(l.Host.Placed(), module)
	return placed, placed && slices.ContainsFunc(l.Board.All(), func(s modules.ModuleStatus) bool { return s.Module == module && s.State == modules.Ready })
}

func (l *Local) Settings(module string) map[string]string {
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

func (l *Local) Prepare(ctx context.Context, module string) error {
	if err := l.Allows(module); err != nil {
		return err
	}
	return l.Host.Prepare(ctx, module)
}

func (l *Local) Start(ctx context.Context, module string) error {
	if err := l.Cluster.Place(l.Announcement(module)); err != nil {
		return err
	}
	defer l.Cluster.PushState(ctx)
	return l.Runs.Start(ctx, module)
}

func (l *Local) Hold(ctx context.Context, module string) (time.Time, error) {
	if _, running := l.State(module); running {
		db := l.Host.Store(module)
		// Freeing, because a full disk is a reason to move.
		err := l.Cluster.PrepareHandOver(ctx, module, func(ctx context.Context, h cluster.Home) error {
			return db.RecordHome(storage.Freeing(ctx), h.Settled, h.Mark)
		})
		if err != nil {
			return time.Time{}, err
		}
	}
	return l.Host.Hold(ctx, module)
}

func (l *Local) Release(ctx context.Context, module, to string) {
	l.Left(module, to)
	l.Cluster.Release(ctx, module, to)
}

func (l *Local) Remove(ctx context.Context, module string) {
	// Those with a file were held, or have never run here.
	if db := l.Host.Store(module); (db == nil || db.Shared()) && slices.Contains(l.Host.Placed(), module) {
		if err := l.Host.StopModules(context.WithoutCancel(ctx), module); err != nil {
			l.Log.Warn("a module did not stop cleanly", "module", module, "err", err)
		}
	}
	l.Host.Remove(module)
}

func (l *Local) Withdraw(ctx context.Context, module string) {
	l.Cluster.Unplace(module)
	l.Cluster.PushState(ctx)
}

func (l *Local) Elsewhere(module string) (node string, serves bool) {
	v, home := l.Cluster.View(), l.LastHome(module)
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

func (l *Local) LastHome(module string) string {
	for _, h := range l.Cluster.Homes() {
		if h.Module == module {
			return h.Node
		}
	}
	return ""
}
