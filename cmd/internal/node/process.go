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
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/settings/advertise"
)

// RunNode runs a node until a signal, until ctx ends, or until it fails.
func RunNode(ctx context.Context, s *settings.Settings, env program.Environment) (err error) {
	log, level, err := telemetry.NewLogger(env, s.Config.Log)
	if err != nil {
		return err
	}
	defer level.StopTimer()
	if env.OwnsProcess {
		telemetry.SetDefaultLogger(log)
	}
	if err := credentials.ValidateSettings(s); err != nil {
		return err
	}
	audit := new(telemetry.Audit)
	log = slog.New(telemetry.AuditHandler{Handler: log.Handler(), Audit: audit})
	concurrentHashes := 0
	if slices.Contains(s.Placed, "user") {
		concurrentHashes = maxConcurrentHashes(s)
	}
	configureGC(log, memlimit.FromCgroup, concurrentHashes)
	datadir.WarnIfNetworkDisk(log, s.Config.Data.Dir)
	inherited, err := ports.InheritSockets()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, inherited.Close()) }()
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer signal.Stop(hangUps)
	p := process{settings: s, env: env, log: log, audit: audit, logLevel: level, sockets: inherited, signals: signals, hangUps: hangUps, firstStart: datadir.NewFirstStartCleanup(s.Config.Data.Dir)}
	if stopped, err := p.awaitAddress(ctx); stopped || err != nil {
		return err
	}
	return p.runNodeWithRetries(ctx)
}

// process is what a node starts from, and starts from again where it waits for room on the disk.
type process struct {
	settings *settings.Settings
	env      program.Environment
	log      *slog.Logger
	audit    *telemetry.Audit
	logLevel *telemetry.LogLevel
	// sockets stay open until a node is ready: each start is given copies, and one that fails closes those.
	sockets ports.Sockets
	signals <-chan os.Signal
	// hangUps have routes taken over anew.
	hangUps <-chan os.Signal
	// firstStart is the data dir as it was before the first start.
	firstStart datadir.FirstStartCleanup
}

// awaitAddress gives the settings the node's address. It waits for a name that DNS does not have yet, until a signal.
func (p *process) awaitAddress(ctx context.Context) (stopped bool, err error) {
	s, throttle := p.settings, rate.Sometimes{First: 1, Interval: 30 * time.Second}
	for err = s.FindAddress(ctx); errors.Is(err, advertise.ErrNameNotResolved); err = s.FindAddress(ctx) {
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

// diskFullRetryInterval is how often a node that found no room to start looks again.
const diskFullRetryInterval = 5 * time.Second

// runNodeWithRetries runs the node. Where the disk has no room to start, it waits for some: whoever restarts programs gives up after a
// few failures, and the node would stay away when there is room again.
func (p *process) runNodeWithRetries(ctx context.Context) error {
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

// notifyServiceManager tells the service manager how the node stands (sd_notify(3)), where one wants to know: with Type=notify it
// takes nobody for started who has not said READY=1.
func notifyServiceManager(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("could not notify the service manager", "state", state, "err", err)
	}
}
