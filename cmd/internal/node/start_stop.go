package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"holon/cmd/internal/backup/continuous"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/wake"
)

// node is one attempt of a process to run its modules. It connects the parts, and starts and stops them.
type node struct {
	process *life
	log     *slog.Logger
	setup   *basis
	parts   *parts

	setupSteps setup
	boot       *boot

	// fault is why a node that was started must stop by itself.
	fault chan error
	// asked is told when an operator has the node stop.
	asked chan struct{}
}

func newNode(l *life) *node {
	setup := &basis{process: l, settings: l.settings, log: l.log}
	return &node{process: l, log: l.log, setup: setup, fault: make(chan error, 1), asked: make(chan struct{}, 1)}
}

// run starts the node, waits, and stops it. It reports whether that was all: the node was ready, or a signal ended its start.
func (n *node) run(ctx context.Context) (done bool, err error) {
	defer func() { err = errors.Join(err, n.setupSteps.stop(ctx)) }()
	if stopped, err := n.start(ctx); stopped || err != nil {
		return stopped, err
	}
	if err := n.process.sockets.Close(); err != nil {
		n.log.Warn("inherited sockets not closed", "err", err) // the node has its own copies
	}
	newBanner(n.setup, n.parts).tellReady(n.process.outside, n.log)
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

// start is the whole start from top to bottom, and the stop from bottom to top. It reports whether a signal ended it.
func (n *node) start(ctx context.Context) (stopped bool, err error) {
	err = n.setupSteps.start(ctx, []step{
		{name: "folder", start: n.setup.claimFolder, stop: n.setup.releaseFolder},
		{name: "audit log", start: n.setup.openAudit, stop: n.setup.closeAudit},
		{name: "moves", start: n.setup.followMoves},
		{name: "restored stores", start: n.setup.findRestored},
		{name: "settings", start: n.setup.noteSettings},
		{name: "sockets", start: n.setup.copySockets, stop: n.setup.closeSockets},
		{name: "identity", start: n.setup.identify},
		{name: "certificates", start: n.setup.loadCredentials},
		{name: "wiring", start: n.wire},
	})
	if errors.Is(err, credentials.ErrStopped) {
		n.log.Info("stopped while waiting for a certificate")
		return true, nil
	}
	if err != nil {
		return false, err
	}
	p, host, grace := n.parts, n.parts.graph.Host, n.setup.settings.Config.LBGrace
	n.boot = &boot{state: p.state, signals: n.process.signals, faults: n.fault, stopTimeout: n.stopTimeout, log: n.log}
	stopped, err = n.boot.start(ctx, []step{
		{name: "traces", start: nothing, stop: p.traces.Stop, budget: time.Second},
		{name: "gossip", start: nothing, stop: p.member.leave, budget: 2 * time.Second},
		{name: "last changes of the backup", start: nothing, stop: n.stopContinuous, budget: continuous.StopTimeout + time.Second},
		{name: "locks", start: n.setup.inFolder(host.ClaimStores), stop: host.CloseStores, budget: time.Second},
		// Before the storage, which may take minutes to check and to migrate: a probe must find the process alive.
		{name: "admin port", start: p.admin.Start, stop: p.admin.Stop, budget: time.Second},
		{name: "pulse", start: p.api.LiveMap.Start, stop: stopping(p.api.LiveMap.Close), budget: time.Second},
		{name: "health port", start: p.health.Start, stop: p.health.Stop, budget: time.Second},
		{name: "storage", start: n.setup.inFolder(host.OpenStores), stop: host.CloseStores, budget: 6 * time.Second},
		{name: "backups", start: nothing, stop: stopping(p.backups.Stop), budget: 3 * time.Second},
		{name: "redirect port", start: p.redirect.Start, stop: p.redirect.Stop, budget: time.Second},
		{name: "public port", start: p.public.Listen, stop: p.public.Close, budget: time.Second},
		{name: "node port", start: p.member.startNodePort, stop: p.member.closeNodePort, budget: time.Second},
		{name: "cluster", start: p.member.join, stop: p.member.stopCalls, budget: time.Second},
		{name: "homes", start: p.claims.Settle, stop: p.claims.Unsettle, budget: time.Second},
		{name: "continuous backup", start: p.continuous.Start, stop: nothing, budget: time.Second},
		{name: "modules", start: host.Start, stop: host.Shutdown, budgetNow: host.StopTimeout},
		{name: "routers", start: host.StartConsumers, stop: stopping(host.StopConsumers), budget: 7 * time.Second},
		{name: "requests", start: p.public.Serve, stop: n.drain, budget: 20 * time.Second, waiting: n.inFlight},
		{name: "relays", start: host.StartRelays, stop: stopping(host.StopRelays), budget: 11 * time.Second},
		{name: "restarts", start: p.api.Restart.Start, stop: p.api.Restart.Stop, budgetNow: n.stopTimeout},
		{name: "readiness", start: p.state.AnnounceReady, stop: p.state.AnnounceStopping, budget: grace + 2*time.Second},
		// Last, because a module that comes is announced by a node that is ready.
		{name: "moves to this node", start: p.moves.Target.Start, stop: stopping(p.moves.Target.Stop), budgetNow: n.stopTimeout},
		{name: "moves from this node", start: p.moves.Source.Start, stop: stopping(p.moves.Source.Stop), budgetNow: n.stopTimeout},
	})
	if moved, recordErr := n.setup.restored.RecordMoves(n.setup.book, n.setup.identity.Name, p.claims.Taken()); moved && !stopped {
		return false, errStartAgain
	} else if recordErr != nil {
		return false, errors.Join(err, recordErr)
	}
	n.setup.refused = p.claims.Refused()
	return stopped, adviseStart(n.explainReplaced(ctx, err), n.setup.settings, host.Stores())
}

// wire creates the parts.
func (n *node) wire(ctx context.Context) error {
	n.parts = &parts{setup: n.setup, settings: n.setup.settings, identity: n.setup.identity, log: n.log, fail: n.broken, requestStop: func() { wake.Notify(n.asked) }}
	return n.parts.wire(ctx)
}

// untilOver returns when the node is to stop, with what made it.
func (n *node) untilOver(ctx context.Context) (fault error) {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.process.hangUps:
			n.parts.api.Gateway.ReloadOnSignal()
		case sig := <-n.process.signals:
			n.log.Info("stopping; a second signal stops at once", "signal", sig.String(), "within", n.stopTimeout().String())
			return nil
		case <-n.asked:
			n.log.Info("stopping on an operator's command; a signal stops at once", "within", n.stopTimeout().String())
			return nil
		case r := <-n.parts.graph.Host.StopRequests():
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

// drain stops accepting, from clients and from other nodes, and finishes what is in flight. Clients come first: what they
// have begun may need other nodes that in turn ask this one.
func (n *node) drain(ctx context.Context) error {
	return errors.Join(n.parts.public.Drain(ctx), n.parts.graph.Network.mesh.Drain(ctx))
}

// inFlight is what drain waits for.
func (n *node) inFlight() []any {
	attrs := []any{"calls", n.parts.graph.Network.mesh.InFlight()}
	if public := n.parts.public.Server(); public != nil {
		attrs = append(attrs, "requests", public.InFlight(), "connections", public.Connections())
	}
	return attrs
}

// stopContinuous never fails a stop: the data dir has all that the target lacks.
func (n *node) stopContinuous(ctx context.Context) error {
	_ = within(ctx, func() error { n.parts.continuous.Stop(ctx); return nil })
	return nil
}

// startTimeout is for a start that hangs: migrations, and the check of large files after an unclean stop, take as long as
// they take, and one that is cut short would be cut short the next time too. StopTimeout is all the time a stop has, beside
// what lb_grace and modules add; its steps have less each.
const (
	startTimeout = 24 * time.Hour
	StopTimeout  = 60 * time.Second
)

// stopTimeout counts the modules that the node has now.
func (n *node) stopTimeout() time.Duration {
	sum, placed := StopTimeout+n.setup.settings.Config.LBGrace, n.parts.graph.Host.Placed()
	for _, m := range n.setup.settings.Program.Modules {
		if slices.Contains(placed, m.Name) {
			sum += m.StopTimeout
		}
	}
	return sum
}

// errStartAgain ends a start that has learnt that the node has other modules than it began with.
var errStartAgain = errors.New("the node starts again")
