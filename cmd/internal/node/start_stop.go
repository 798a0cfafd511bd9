package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"holon/cmd/internal/backup/continuous"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/wake"
)

// node is a holon node from its start to its stop. The process creates a new value for each attempt to start.
type node struct {
	process *processResources
	log     *slog.Logger
	// setup holds what the start has read from the data dir. components is nil until createComponents has run.
	setup      *nodeSetup
	components *nodeComponents

	// setupSteps and steps record the steps that have started, so that the stop can undo them.
	setupSteps setupRunner
	steps      *stepRunner
	// storesClaimed is true once the step "locks" has begun.
	storesClaimed atomic.Bool

	// faults receives the error that forces the node to stop.
	faults chan error
	// stopRequests is notified when an operator's command stops the node.
	stopRequests chan struct{}
}

func newNode(p *processResources) *node {
	setup := &nodeSetup{process: p, settings: p.settings, log: p.log}
	return &node{process: p, log: p.log, setup: setup, faults: make(chan error, 1), stopRequests: make(chan struct{}, 1)}
}

// run starts the node, waits for a reason to stop, and stops the node. done is true if the node became ready or a signal cancelled its
// start. If done is false, the caller may try again.
func (n *node) run(ctx context.Context) (done bool, err error) {
	defer func() { err = errors.Join(err, n.setupSteps.stop(ctx)) }()
	files := newReplacedFileWatcher(n.setup.settings, n.log)
	if stopped, err := n.start(ctx); stopped || err != nil {
		return stopped, err
	}
	if err := n.process.sockets.Close(); err != nil {
		n.log.Warn("could not close the inherited sockets", "err", err) // not fatal, because the node uses duplicates
	}
	newBanner(n.setup, n.components).reportReady(n.process.env, n.log)
	n.process.notifyServiceManager(daemon.SdNotifyReady)
	if !n.process.env.Embedded {
		freeStartupMemory()
	}
	n.process.onReady(n.components)
	fault := n.waitForStop(ctx, files)
	n.process.notifyServiceManager(daemon.SdNotifyStopping)
	if err := n.steps.stop(ctx); err != nil {
		return true, errors.Join(n.explainModuleTakeover(ctx, fault), err)
	}
	n.log.Info("stopped")
	return true, n.explainModuleTakeover(ctx, fault)
}

// start runs all steps of the start, from top to bottom. A stop runs the stop functions of the same steps, from bottom to top. stopped
// is true if a signal cancelled the start.
func (n *node) start(ctx context.Context) (stopped bool, err error) {
	// The first steps lock and read the data dir, and create the components. They open no port.
	err = n.setupSteps.start(ctx, []lifecycleStep{
		{name: "folder", start: n.setup.explainDataDirErrors(n.setup.lockNodeDir), stop: n.setup.releaseNodeDir},
		{name: "audit log", start: n.setup.openAuditLog, stop: n.setup.closeAuditLog},
		{name: "moves", start: n.setup.recoverModuleMoves},
		{name: "restored stores", start: n.setup.findRestoredStores},
		{name: "settings", start: n.setup.recordSupportedSettings},
		{name: "sockets", start: n.setup.duplicateInheritedSockets, stop: n.setup.closeInheritedSockets},
		{name: "identity", start: n.setup.createNodeIdentity},
		{name: "certificates", start: n.setup.loadCredentials},
		{name: "unopened stores", start: noop, stop: n.closeUnopenedStores},
		{name: "wiring", start: n.createComponents},
	})
	if errors.Is(err, credentials.ErrStopped) {
		n.log.Info("stopped while waiting for a certificate")
		return true, nil
	}
	if err != nil {
		return false, err
	}
	p, host, grace := n.components, n.components.graph.Host, n.setup.settings.Config.LBGrace
	n.steps = &stepRunner{state: p.state, signals: n.process.signals, faults: n.faults, stopTimeout: n.stopTimeout, notify: n.process.notifyServiceManager, log: n.log}
	stopped, err = n.steps.start(ctx, []lifecycleStep{
		// A step whose start is noop exists only for its stop function. Steps stop in reverse order, so these three stop last, after
		// the databases are closed.
		{name: "traces", start: noop, stop: p.traces.Stop, stopTimeout: time.Second},
		{name: "gossip", start: noop, stop: p.membership.leave, stopTimeout: 2 * time.Second},
		{name: "last changes of the backup", start: noop, stop: n.stopContinuousBackup, stopTimeout: continuous.StopTimeout + time.Second},
		// Lock the databases before opening any port. A second node on the same data then fails with a clear error about the lock,
		// instead of "port in use".
		{name: "locks", start: n.setup.explainDataDirErrors(n.claimStores), stop: host.CloseStores, stopTimeout: time.Second},
		// Open the admin and health ports before the storage. Checking and migrating may take minutes, and a liveness probe must
		// succeed meanwhile.
		{name: "admin port", start: p.adminPort.Start, stop: p.adminPort.Stop, stopTimeout: time.Second},
		{name: "pulse", start: p.api.LiveMap.Start, stop: abandonOnTimeout(p.api.LiveMap.Close), stopTimeout: time.Second},
		{name: "health port", start: p.healthPort.Start, stop: p.healthPort.Stop, stopTimeout: time.Second},
		{name: "storage", start: n.setup.explainDataDirErrors(host.OpenStores), stop: host.CloseStores, stopTimeout: 6 * time.Second},
		{name: "backups", start: noop, stop: abandonOnTimeout(p.backups.Stop), stopTimeout: 3 * time.Second},
		// Open the remaining ports. Connections to the public port wait in its queue until the later step "requests" accepts them.
		{name: "redirect port", start: p.redirectPort.Start, stop: p.redirectPort.Stop, stopTimeout: time.Second},
		{name: "public port", start: p.publicPort.Listen, stop: p.publicPort.Close, stopTimeout: time.Second},
		{name: "node port", start: p.membership.startNodePort, stop: p.membership.closeNodePort, stopTimeout: time.Second},
		// Join the cluster. Then register this node as the owner of each SQLite database, because only one node may run a module on
		// SQLite.
		{name: "cluster", start: p.membership.join, stop: p.membership.stopOutgoingCalls, stopTimeout: time.Second},
		{name: "homes", start: p.claims.ClaimDatabaseOwnership, stop: p.claims.MarkDatabasesClosed, stopTimeout: time.Second, errorPrefix: "cannot claim the modules' data"},
		{name: "continuous backup", start: p.continuousBackup.Start, stop: noop, stopTimeout: time.Second},
		// Start the modules, and then their work: event subscribers, public requests, and the delivery of their own events.
		{name: "modules", start: host.Start, stop: host.Shutdown, stopTimeoutFunc: host.StopTimeout},
		{name: "global tracer", start: p.connectGlobalTracer, stop: noop, stopTimeout: time.Second},
		{name: "consumers", start: host.StartConsumers, stop: abandonOnTimeout(host.StopConsumers), stopTimeout: 7 * time.Second, errorPrefix: "cannot subscribe to events"},
		{name: "requests", start: p.publicPort.Serve, stop: n.drainRequests, stopTimeout: 20 * time.Second, waitAttrs: n.inFlightLogAttrs},
		{name: "relays", start: host.StartRelays, stop: abandonOnTimeout(host.StopRelays), stopTimeout: 11 * time.Second, errorPrefix: "cannot deliver events"},
		{name: "restarts", start: p.api.Restart.Start, stop: p.api.Restart.Stop, stopTimeoutFunc: n.stopTimeout},
		{name: "readiness", start: p.state.AnnounceReady, stop: p.state.AnnounceStopping, stopTimeout: grace + 2*time.Second},
		// Accept moves of modules last. A module that moves here must be announced to the cluster, and only a ready node can do that.
		{name: "moves to this node", start: p.moves.Target.Start, stop: abandonOnTimeout(p.moves.Target.Stop), stopTimeoutFunc: n.stopTimeout},
		{name: "moves from this node", start: p.moves.Source.Start, stop: abandonOnTimeout(p.moves.Source.Stop), stopTimeoutFunc: n.stopTimeout},
	})
	// A module that was restored from a backup may have moved to another node since the backup. If so, record that move, and restart
	// without the module.
	if moved, recordErr := n.setup.restored.RecordMovesSinceBackup(n.setup.moveJournal, n.setup.identity.Name, p.claims.ModulesOnOtherNodes()); moved && !stopped {
		return false, errRestart
	} else if recordErr != nil {
		return false, errors.Join(err, recordErr)
	}
	n.setup.refusedModules = p.claims.RefusedModules()
	return stopped, explainStorageError(n.explainModuleTakeover(ctx, err), n.setup.settings, host.Stores())
}

// createComponents creates the node's components from the results of the setup steps.
func (n *node) createComponents(ctx context.Context) error {
	n.components = &nodeComponents{setup: n.setup, settings: n.setup.settings, identity: n.setup.identity, log: n.log, fail: n.fail, requestStop: func() { wake.Notify(n.stopRequests) }}
	return n.components.wire(ctx)
}

// closeUnopenedStores closes the modules' databases if the start has ended before the step "locks", which otherwise closes them.
func (n *node) closeUnopenedStores(context.Context) error {
	if n.components.graph.Host == nil || n.storesClaimed.Load() {
		return nil
	}
	return closeUnopenedStores(n.components.graph.Host.Stores())
}

// claimStores locks the modules' databases. If it fails, it closes them.
func (n *node) claimStores(ctx context.Context) error {
	n.storesClaimed.Store(true)
	return n.components.graph.Host.ClaimStores(ctx)
}

// waitForStop blocks until the node must stop. It returns the error that caused the stop, or nil for a normal stop. Meanwhile it
// reloads the gateway's routes on SIGHUP, and warns about mounted files that were replaced on the host.
func (n *node) waitForStop(ctx context.Context, files *replacedFileWatcher) (fault error) {
	fileChecks := time.NewTicker(replacedFileCheckInterval)
	defer fileChecks.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-fileChecks.C:
			files.check()
		case <-n.process.hangUps:
			n.components.api.Gateway.ReloadOnSignal()
		case sig := <-n.process.signals:
			n.log.Info("stopping; a second signal stops at once", "signal", sig.String(), "within", n.stopTimeout().String())
			return nil
		case <-n.stopRequests:
			n.log.Info("stopping on an operator's command; a signal stops at once", "within", n.stopTimeout().String())
			return nil
		case r := <-n.components.graph.Host.StopRequests():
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

// fail makes the node stop with an error. It does not block.
func (n *node) fail(err error) {
	select {
	case n.faults <- err:
	default: // an earlier error is already waiting
	}
}

// drainRequests stops accepting requests and calls, and waits for those in flight. It drains the clients' requests before the calls
// from other nodes, because a request may call another node that calls back to this one.
func (n *node) drainRequests(ctx context.Context) error {
	return errors.Join(n.components.publicPort.Drain(ctx), n.components.graph.Network.mesh.Drain(ctx))
}

// inFlightLogAttrs returns the counts of the work that drainRequests waits for, as log attributes.
func (n *node) inFlightLogAttrs() []any {
	attrs := []any{"calls", n.components.graph.Network.mesh.InFlight()}
	if public := n.components.publicPort.Server(); public != nil {
		attrs = append(attrs, "requests", public.InFlight(), "connections", public.Connections())
	}
	return attrs
}

// stopContinuousBackup sends the last changes to the continuous backup, until ctx ends. It never fails, because the data dir still has
// all changes that were not sent.
func (n *node) stopContinuousBackup(ctx context.Context) error {
	_ = runOrAbandon(ctx, func() error { n.components.continuousBackup.Stop(ctx); return nil })
	return nil
}

// startTimeout limits a node's start, and is only meant to end a start that hangs. Migrations, or the check of large files after a
// crash, can take hours. A shorter limit would interrupt that work at every start.
//
// StopTimeout is the base limit for a node's whole stop. The setting lb_grace and the modules' own stop timeouts are added to it. Each
// step of the stop also has its own limit.
const (
	startTimeout = 24 * time.Hour
	StopTimeout  = 60 * time.Second
)

// stopTimeout returns the time limit for the node's whole stop. It includes the grace period for load balancers (lb_grace), and the
// StopTimeout of each module that the node runs now.
func (n *node) stopTimeout() time.Duration {
	sum, placed := StopTimeout+n.setup.settings.Config.LBGrace, n.components.graph.Host.Placed()
	for _, m := range n.setup.settings.Program.Modules {
		if slices.Contains(placed, m.Name) {
			sum += m.StopTimeout
		}
	}
	return sum
}

// errRestart makes the process start the node again, because the start found that some of its modules have moved away.
var errRestart = errors.New("the node starts again")
