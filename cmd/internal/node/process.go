package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/time/rate"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/node/timeline"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/settings/advertise"
)

// RunNode runs a node until it is stopped or fails. A signal, an operator's command, a module or the end of ctx can stop it.
func RunNode(ctx context.Context, s *settings.Settings, env program.CommandEnvironment) error {
	return runNode(ctx, s, env, func(*nodeComponents) {})
}

// runNode first prepares the process: the log, the garbage collector, inherited sockets, signals and the node's address. The start
// itself is in start_stop.go. onReady is called when the node has started.
func runNode(ctx context.Context, s *settings.Settings, env program.CommandEnvironment, onReady func(*nodeComponents)) (err error) {
	log, level, err := telemetry.NewLogger(env, s.Config.Log)
	if err != nil {
		return err
	}
	defer level.StopRevertTimer()
	timelines := timeline.NewStore(s.Config.KeepRequests)
	log = slog.New(timelines.LogHandler(log.Handler()))
	if env.OwnsProcess {
		telemetry.SetDefaultLogger(log)
	}
	if err := credentials.ValidateSettings(s); err != nil {
		return err
	}
	audit := new(telemetry.AuditLog)
	log = slog.New(telemetry.AuditHandler{Handler: log.Handler(), Audit: audit})
	p := processResources{settings: s, env: env, log: log, audit: audit, logLevel: level, timelines: timelines, onReady: onReady, firstStart: datadir.NewFirstStartCleanup(s.Config.Data.Dir)}
	datadir.WarnIfNetworkDisk(log, s.Config.Data.Dir)
	if !env.Embedded {
		concurrentHashes := 0
		if slices.Contains(s.Placed, "user") {
			concurrentHashes = maxConcurrentHashes(s)
		}
		configureGC(log, memlimit.FromCgroup, concurrentHashes)
		if p.sockets, err = ports.InheritSockets(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.sockets.Close()) }()
		signals, hangUps := make(chan os.Signal, 8), make(chan os.Signal, 1)
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
		defer signal.Stop(signals)
		signal.Notify(hangUps, syscall.SIGHUP)
		defer signal.Stop(hangUps)
		p.signals, p.hangUps = signals, hangUps
	}
	if stopped, err := p.resolveNodeAddress(ctx); stopped || err != nil {
		return err
	}
	return p.runNodeWithRetries(ctx)
}

// processResources holds the resources that outlive a failed start of the node, such as the log and the signal channels.
type processResources struct {
	settings *settings.Settings
	env      program.CommandEnvironment
	log      *slog.Logger
	audit    *telemetry.AuditLog
	logLevel *telemetry.LogLevel
	// timelines keeps the node's parts of recent traces.
	timelines *timeline.Store
	onReady   func(*nodeComponents)
	// sockets are the sockets from the service manager. They stay open until a node is ready. Each attempt to start uses duplicates,
	// which it closes if it fails.
	sockets ports.InheritedSockets
	// signals receives SIGINT and SIGTERM, which stop the node. Both channels are nil in an embedded node.
	signals <-chan os.Signal
	// hangUps receives SIGHUP, which reloads the gateway's routes.
	hangUps <-chan os.Signal
	// firstStart records whether the data dir was empty before the first attempt to start.
	firstStart datadir.FirstStartCleanup
}

// resolveNodeAddress determines the node's network address and stores it in the settings. If DNS cannot resolve the configured name yet, it
// retries every second. stopped is true if a signal or ctx ended the wait.
func (p *processResources) resolveNodeAddress(ctx context.Context) (stopped bool, err error) {
	s, throttle := p.settings, rate.Sometimes{First: 1, Interval: 30 * time.Second}
	for err = s.ChooseNodeAddress(ctx); errors.Is(err, advertise.ErrNameNotResolved); err = s.ChooseNodeAddress(ctx) {
		throttle.Do(func() {
			p.log.Warn("waiting for DNS to have the name that this node listens on", "err", err, "hint", settings.ListenHint)
		})
		select {
		case <-time.After(time.Second):
		case <-p.signals:
			return true, nil
		case <-ctx.Done():
			return true, nil
		}
	}
	switch found := s.ChosenAddress; {
	case len(found.Alternatives) > 0:
		p.log.Warn("chose one of several addresses for this node", "addr", found.Addr.String(), "why", found.Reason, "others", advertise.FormatAddrs(found.Alternatives),
			"hint", settings.ListenHint)
	case found.Addr.IsValid():
		p.log.Info("found this node's address", "addr", found.Addr.String(), "why", found.Reason)
	}
	return false, err
}

// diskFullRetryInterval is the time between attempts to start while the disk is full.
const diskFullRetryInterval = 5 * time.Second

// runNodeWithRetries runs the node, and repeats a start that failed because the disk was full. It also repeats a start that returned
// errRestart.
//
// Exiting on a full disk would be worse. A service manager gives up after a few failed starts, so the node would stay down even after
// space was freed.
func (p *processResources) runNodeWithRetries(ctx context.Context) error {
	throttle := rate.Sometimes{First: 1, Interval: time.Minute}
	for {
		done, err := newNode(p).run(ctx)
		if errors.Is(err, errRestart) {
			continue
		}
		if done || !datadir.IsDiskFull(err) {
			return err
		}
		throttle.Do(func() {
			p.log.Error("the disk is full, so the node cannot start; trying again", "every", diskFullRetryInterval.String(), "err", err,
				"hint", "free space on the disk that holds the data dir")
		})
		select {
		case <-time.After(diskFullRetryInterval):
		case sig := <-p.signals:
			p.log.Info("stopped while waiting for free disk space", "signal", sig.String())
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// notifyServiceManager sends a state such as READY=1 to the service manager (sd_notify(3)), if there is one. A systemd service with
// Type=notify counts as started only after READY=1.
func (p *processResources) notifyServiceManager(state string) {
	if p.env.Embedded {
		return
	}
	if _, err := daemon.SdNotify(false, state); err != nil {
		p.log.Warn("could not notify the service manager", "state", state, "err", err)
	}
}
