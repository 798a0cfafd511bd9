package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"holon/cmd/internal/backup/continuous"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/node/adminapi"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
)

// startTimeout is for a start that hangs: migrations, and the check of large files after an unclean stop, take as long as
// they take, and one that is cut short would be cut short the next time too. StopTimeout is all the time a stop has, beside
// what lb_grace and modules add; its steps have less each.
const (
	startTimeout = 24 * time.Hour
	StopTimeout  = 60 * time.Second
)

// errStartAgain ends a start that has learnt that the node has other modules than it began with.
var errStartAgain = errors.New("the node starts again")

// stopTimeout counts the modules that the node has now.
func (n *node) stopTimeout() time.Duration {
	sum, placed := StopTimeout+n.settings.Config.LBGrace, n.graph.Host.Placed()
	for _, m := range n.settings.Program.Modules {
		if slices.Contains(placed, m.Name) {
			sum += m.StopTimeout
		}
	}
	return sum
}

// node is one attempt of a process to run its modules. It connects the parts, and starts and stops them.
type node struct {
	basis

	setup setup
	// fault is why a node that was started must stop by itself.
	fault chan error
	// asked is told when an operator has the node stop.
	asked chan struct{}

	// The step "wiring" makes the rest.
	boot     *boot
	graph    graph
	traces   telemetry.Traces
	state    *lifecycle.State
	runs     *lifecycle.ModuleControl
	public   *ports.Public
	admin    *ports.Server
	health   *ports.Server
	redirect *ports.Server
	member   *membership
	claims   *homecheck.Claims
	backups  *ondemand.Manager
	moves    *adminapi.MoveHandler
	modules  *adminapi.ModuleReporter
	api      *adminapi.API
	// continuous is nil without backup.to.
	continuous *continuous.Writer
}

func newNode(l *life) *node {
	return &node{basis: basis{life: l, settings: l.settings}, fault: make(chan error, 1), asked: make(chan struct{}, 1)}
}

// start is the whole start from top to bottom, and the stop from bottom to top. It reports whether a signal ended it.
func (n *node) start(ctx context.Context) (stopped bool, err error) {
	err = n.setup.start(ctx, []step{
		{name: "folder", start: n.claimFolder, stop: n.releaseFolder},
		{name: "audit log", start: n.openAudit, stop: n.closeAudit},
		{name: "moves", start: n.followMoves},
		{name: "restored stores", start: n.findRestored},
		{name: "settings", start: n.noteSettings},
		{name: "sockets", start: n.copySockets, stop: n.closeSockets},
		{name: "identity", start: n.identify},
		{name: "certificates", start: n.loadCredentials},
		{name: "wiring", start: n.wire},
	})
	if errors.Is(err, credentials.ErrStopped) {
		n.log.Info("stopped while waiting for a certificate")
		return true, nil
	}
	if err != nil {
		return false, err
	}
	host, grace := n.graph.Host, n.settings.Config.LBGrace
	stopped, err = n.boot.start(ctx, []step{
		{name: "traces", start: nothing, stop: n.traces.Stop, budget: time.Second},
		{name: "gossip", start: nothing, stop: n.member.leave, budget: 2 * time.Second},
		{name: "last changes of the backup", start: nothing, stop: n.stopContinuous, budget: continuous.StopTimeout + time.Second},
		{name: "locks", start: n.inFolder(host.ClaimStores), stop: host.CloseStores, budget: time.Second},
		// Before the storage, which may take minutes to check and to migrate: a probe must find the process alive.
		{name: "admin port", start: n.admin.Start, stop: n.admin.Stop, budget: time.Second},
		{name: "pulse", start: n.api.Pulse.Start, stop: stopping(n.api.Pulse.Close), budget: time.Second},
		{name: "health port", start: n.health.Start, stop: n.health.Stop, budget: time.Second},
		{name: "storage", start: n.inFolder(host.OpenStores), stop: host.CloseStores, budget: 6 * time.Second},
		{name: "backups", start: nothing, stop: stopping(n.backups.Stop), budget: 3 * time.Second},
		{name: "redirect port", start: n.redirect.Start, stop: n.redirect.Stop, budget: time.Second},
		{name: "public port", start: n.public.Listen, stop: n.public.Close, budget: time.Second},
		{name: "node port", start: n.member.startNodePort, stop: n.member.closeNodePort, budget: time.Second},
		{name: "cluster", start: n.member.join, stop: n.member.stopCalls, budget: time.Second},
		{name: "homes", start: n.claims.Settle, stop: n.claims.Unsettle, budget: time.Second},
		{name: "continuous backup", start: n.continuous.Start, stop: nothing, budget: time.Second},
		{name: "modules", start: host.Start, stop: host.Shutdown, budgetNow: host.StopTimeout},
		{name: "routers", start: host.StartConsumers, stop: stopping(host.StopConsumers), budget: 7 * time.Second},
		{name: "requests", start: n.public.Serve, stop: n.drain, budget: 20 * time.Second, waiting: n.inFlight},
		{name: "relays", start: host.StartRelays, stop: stopping(host.StopRelays), budget: 11 * time.Second},
		{name: "restarts", start: n.api.Restart.Start, stop: n.api.Restart.Stop, budgetNow: n.stopTimeout},
		{name: "readiness", start: n.state.AnnounceReady, stop: n.state.AnnounceStopping, budget: grace + 2*time.Second},
		// Last, because a module that comes is announced by a node that is ready.
		{name: "moves to this node", start: n.moves.Target.Start, stop: stopping(n.moves.Target.Stop), budgetNow: n.stopTimeout},
		{name: "moves from this node", start: n.moves.Source.Start, stop: stopping(n.moves.Source.Stop), budgetNow: n.stopTimeout},
	})
	if moved, recordErr := n.restored.RecordMoves(n.book, n.identity.Name, n.claims.Taken()); moved && !stopped {
		return false, errStartAgain
	} else if recordErr != nil {
		return false, errors.Join(err, recordErr)
	}
	n.refused = n.claims.Refused()
	return stopped, adviseStart(n.explainReplaced(ctx, err), n.settings, host.Stores())
}

// run starts the node, waits, and stops it. It reports whether that was all: the node was ready, or a signal ended its start.
func (n *node) run(ctx context.Context) (done bool, err error) {
	defer func() { err = errors.Join(err, n.setup.stop(ctx)) }()
	if stopped, err := n.start(ctx); stopped || err != nil {
		return stopped, err
	}
	if err := n.sockets.Close(); err != nil {
		n.log.Warn("inherited sockets not closed", "err", err) // the node has its own copies
	}
	banner{
		settings: n.settings, node: n.identity, cluster: n.graph.Network.cluster, stores: n.graph.Host.Stores(),
		backup: n.continuous.Status(),
		scheme: n.public.Scheme(), awaited: n.state.Awaited(), took: n.state.Took(), credentials: n.credentials, moved: n.placement.Lines(),
	}.tellReady(n.outside, n.log)
	tellManager(n.log, daemon.SdNotifyReady)
	forgetStart()
	fault := n.untilOver(ctx)
	tellManager(n.log, daemon.SdNotifyStopping)
	if err := n.boot.stop(ctx); err != nil {
		return true, errors.Join(n.explainReplaced(ctx, fault), err)
	}
	n.log.Info("stopped")
	return true, n.explainReplaced(ctx, fault)
}

// untilOver returns when the node is to stop, with what made it.
func (n *node) untilOver(ctx context.Context) (fault error) {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.hangUps:
			n.api.Gateway.HangUp()
		case sig := <-n.signals:
			n.log.Info("stopping; a second signal stops at once", "signal", sig.String(), "within", n.stopTimeout().String())
			return nil
		case <-n.asked:
			n.log.Info("stopping on an operator's command; a signal stops at once", "within", n.stopTimeout().String())
			return nil
		case r := <-n.graph.Host.StopRequests():
			n.log.Info("stopping because a module asks for it; a signal stops at once", "module", r.Module, "within", n.stopTimeout().String())
			if r.ExitCode != exit.OK {
				return &exit.Error{Code: r.ExitCode, Text: fmt.Sprintf("module %s stopped the node with exit code %d", r.Module, r.ExitCode)}
			}
			return nil
		case fault = <-n.fault:
			return fault
		}
	}
}

// broken has the node stop by itself.
func (n *node) broken(err error) {
	select {
	case n.fault <- err:
	default: // another was first
	}
}

// leaveNow has the node stop as a signal does.
func (n *node) leaveNow() {
	select {
	case n.asked <- struct{}{}:
	default: // somebody was first
	}
}

// drain stops accepting, from clients and from other nodes, and finishes what is in flight. Clients come first: what they
// have begun may need other nodes that in turn ask this one.
func (n *node) drain(ctx context.Context) error {
	return errors.Join(n.public.Drain(ctx), n.graph.Network.mesh.Drain(ctx))
}

// inFlight is what drain waits for.
func (n *node) inFlight() []any {
	attrs := []any{"calls", n.graph.Network.mesh.InFlight()}
	if public := n.public.Server(); public != nil {
		attrs = append(attrs, "requests", public.InFlight(), "connections", public.Connections())
	}
	return attrs
}

// explainReplaced gives the fault that stopped the node its reason where others have taken its place.
func (n *node) explainReplaced(ctx context.Context, fault error) error {
	if fault == nil {
		return nil
	}
	lost, modules := n.graph.Network.cluster.LostHomes(), slices.Clone(n.refused)
	for _, taken := range lost {
		modules = append(modules, taken.Module)
	}
	return n.leaveOut(homecheck.ExplainReplaced(context.WithoutCancel(ctx), fault, lost, n.identity.DataDir), modules)
}

// adviseStart adds what to type next to the error of a start that could not use its data.
func adviseStart(err error, s *settings.Settings, stores []*storage.DB) error {
	return ondemand.AdviseRestore(ondemand.AdviseMoved(settings.ExplainDatabaseError(err, s), s), s.Config.Data.Dir, modulesOf(stores))
}
