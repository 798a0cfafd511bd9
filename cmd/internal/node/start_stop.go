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
	process *process
	log     *slog.Logger
	setup   *setup
	parts   *parts

	setupSteps setupRunner
	steps      *stepRunner

	// faults is why a node that was started must stop by itself.
	faults chan error
	// stopRequests is told when an operator has the node stop.
	stopRequests chan struct{}
}

func newNode(p *process) *node {
	setup := &setup{process: p, settings: p.settings, log: p.log}
	return &node{process: p, log: p.log, setup: setup, faults: make(chan error, 1), stopRequests: make(chan struct{}, 1)}
}

// run starts the node, waits, and stops it. It reports whether that was all: the node was ready, or a signal ended its start.
func (n *node) run(ctx context.Context) (done bool, err error) {
	defer func() { err = errors.Join(err, n.setupSteps.stop(ctx)) }()
	if stopped, err := n.start(ctx); stopped || err != nil {
		return stopped, err
	}
	if err := n.process.sockets.Close(); err != nil {
		n.log.Warn("could not close the inherited sockets", "err", err) // the node has its own copies
	}
	newBanner(n.setup, n.parts).reportReady(n.process.env, n.log)
	notifyServiceManager(n.log, daemon.SdNotifyReady)
	freeStartupMemory()
	fault := n.waitForStop(ctx)
	notifyServiceManager(n.log, daemon.SdNotifyStopping)
	if err := n.steps.stop(ctx); err != nil {
		return true, errors.Join(n.explainReplaced(ctx, fault), err)
	}
	n.log.Info("stopped")
	return true, n.explainReplaced(ctx, fault)
}

// start is the whole start from top to bottom, and the stop from bottom to top. It reports whether a signal ended it.
func (n *node) start(ctx context.Context) (stopped bool, err error) {
	err = n.setupSteps.start(ctx, []step{
		{name: "folder", start: n.setup.withDataDirAdvice(n.setup.lockNodeDir), stop: n.setup.releaseNodeDir},
		{name: "audit log", start: n.setup.openAuditLog, stop: n.setup.closeAuditLog},
		{name: "moves", start: n.setup.recoverMoves},
		{name: "restored stores", start: n.setup.findRestoredStores},
		{name: "settings", start: n.setup.recordSettings},
		{name: "sockets", start: n.setup.copySockets, stop: n.setup.closeSockets},
		{name: "identity", start: n.setup.createIdentity},
		{name: "certificates", start: n.setup.loadCredentials},
		{name: "wiring", start: n.wireParts},
	})
	if errors.Is(err, credentials.ErrStopped) {
		n.log.Info("stopped while waiting for a certificate")
		return true, nil
	}
	if err != nil {
		return false, err
	}
	p, host, grace := n.parts, n.parts.graph.Host, n.setup.settings.Config.LBGrace
	n.steps = &stepRunner{state: p.state, signals: n.process.signals, faults: n.faults, stopTimeout: n.stopTimeout, log: n.log}
	stopped, err = n.steps.start(ctx, []step{
		{name: "traces", start: noop, stop: p.traces.Stop, stopTimeout: time.Second},
		{name: "gossip", start: noop, stop: p.membership.leave, stopTimeout: 2 * time.Second},
		{name: "last changes of the backup", start: noop, stop: n.stopContinuousBackup, stopTimeout: continuous.StopTimeout + time.Second},
		{name: "locks", start: n.setup.withDataDirAdvice(host.ClaimStores), stop: host.CloseStores, stopTimeout: time.Second},
		// Before the storage, which may take minutes to check and to migrate: a probe must find the process alive.
		{name: "admin port", start: p.adminPort.Start, stop: p.adminPort.Stop, stopTimeout: time.Second},
		{name: "pulse", start: p.api.LiveMap.Start, stop: abandonOnTimeout(p.api.LiveMap.Close), stopTimeout: time.Second},
		{name: "health port", start: p.healthPort.Start, stop: p.healthPort.Stop, stopTimeout: time.Second},
		{name: "storage", start: n.setup.withDataDirAdvice(host.OpenStores), stop: host.CloseStores, stopTimeout: 6 * time.Second},
		{name: "backups", start: noop, stop: abandonOnTimeout(p.backups.Stop), stopTimeout: 3 * time.Second},
		{name: "redirect port", start: p.redirectPort.Start, stop: p.redirectPort.Stop, stopTimeout: time.Second},
		{name: "public port", start: p.publicPort.Listen, stop: p.publicPort.Close, stopTimeout: time.Second},
		{name: "node port", start: p.membership.startNodePort, stop: p.membership.closeNodePort, stopTimeout: time.Second},
		{name: "cluster", start: p.membership.join, stop: p.membership.stopOutgoingCalls, stopTimeout: time.Second},
		{name: "homes", start: p.claims.ClaimHomes, stop: p.claims.ReleaseHomes, stopTimeout: time.Second, errorPrefix: "cannot claim the modules' data"},
		{name: "continuous backup", start: p.continuousBackup.Start, stop: noop, stopTimeout: time.Second},
		{name: "modules", start: host.Start, stop: host.Shutdown, stopTimeoutFunc: host.StopTimeout},
		{name: "consumers", start: host.StartConsumers, stop: abandonOnTimeout(host.StopConsumers), stopTimeout: 7 * time.Second, errorPrefix: "cannot subscribe to events"},
		{name: "requests", start: p.publicPort.Serve, stop: n.drainRequests, stopTimeout: 20 * time.Second, waitAttrs: n.inFlightAttrs},
		{name: "relays", start: host.StartRelays, stop: abandonOnTimeout(host.StopRelays), stopTimeout: 11 * time.Second, errorPrefix: "cannot deliver events"},
		{name: "restarts", start: p.api.Restart.Start, stop: p.api.Restart.Stop, stopTimeoutFunc: n.stopTimeout},
		{name: "readiness", start: p.state.AnnounceReady, stop: p.state.AnnounceStopping, stopTimeout: grace + 2*time.Second},
		// Last, because a module that comes is announced by a node that is ready.
		{name: "moves to this node", start: p.moves.Target.Start, stop: abandonOnTimeout(p.moves.Target.Stop), stopTimeoutFunc: n.stopTimeout},
		{name: "moves from this node", start: p.moves.Source.Start, stop: abandonOnTimeout(p.moves.Source.Stop), stopTimeoutFunc: n.stopTimeout},
	})
	if moved, recordErr := n.setup.restored.RecordMoves(n.setup.moveJournal, n.setup.identity.Name, p.claims.HomesElsewhere()); moved && !stopped {
		return false, errRestart
	} else if recordErr != nil {
		return false, errors.Join(err, recordErr)
	}
	n.setup.refusedModules = p.claims.RefusedModules()
	return stopped, addStorageAdvice(n.explainReplaced(ctx, err), n.setup.settings, host.Stores())
}

// wireParts creates the parts.
func (n *node) wireParts(ctx context.Context) error {
	n.parts = &parts{setup: n.setup, settings: n.setup.settings, identity: n.setup.identity, log: n.log, fail: n.fail, requestStop: func() { wake.Notify(n.stopRequests) }}
	return n.parts.wire(ctx)
}

// waitForStop returns when the node is to stop, with what made it.
func (n *node) waitForStop(ctx context.Context) (fault error) {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.process.hangUps:
			n.parts.api.Gateway.ReloadOnSignal()
		case sig := <-n.process.signals:
			n.log.Info("stopping; a second signal stops at once", "signal", sig.String(), "within", n.stopTimeout().String())
			return nil
		case <-n.stopRequests:
			n.log.Info("stopping on an operator's command; a signal stops at once", "within", n.stopTimeout().String())
			return nil
		case r := <-n.parts.graph.Host.StopRequests():
			n.log.Info("stopping because a module asks for it; a signal stops at once", "module", r.Module, "within", n.stopTimeout().String())
			if r.ExitCode != exit.OK {
				return &exit.Error{Code: r.ExitCode, Text: fmt.Sprintf("module %s stopped the node with exit code %d", r.Module, r.ExitCode)}
			}
			return nil
		case fault = <-n.faults:
			return fault
		}
	}
}

// fail has the node stop by itself.
func (n *node) fail(err error) {
	select {
	case n.faults <- err:
	default: // another was first
	}
}

// drainRequests stops accepting, from clients and from other nodes, and finishes what is in flight. Clients come first: what they
// have begun may need other nodes that in turn ask this one.
func (n *node) drainRequests(ctx context.Context) error {
	return errors.Join(n.parts.publicPort.Drain(ctx), n.parts.graph.Network.mesh.Drain(ctx))
}

// inFlightAttrs is what drain waits for.
func (n *node) inFlightAttrs() []any {
	attrs := []any{"calls", n.parts.graph.Network.mesh.InFlight()}
	if public := n.parts.publicPort.Server(); public != nil {
		attrs = append(attrs, "requests", public.InFlight(), "connections", public.Connections())
	}
	return attrs
}

// stopContinuousBackup never fails a stop: the data dir has all that the target lacks.
func (n *node) stopContinuousBackup(ctx context.Context) error {
	_ = waitUntilDone(ctx, func() error { n.parts.continuousBackup.Stop(ctx); return nil })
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

// errRestart ends a start that has learnt that the node has other modules than it began with.
var errRestart = errors.New("the node starts again")
