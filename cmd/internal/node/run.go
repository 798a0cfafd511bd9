package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/fx"

	"holon/cmd/internal/credentials"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/folder"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/telemetry"
)

// RunNode runs a node until a signal, until ctx ends, or until it fails.
func RunNode(ctx context.Context, s *settings.Settings, e program.Environment) (err error) {
	log, level, err := telemetry.NewLogger(e, s.Config.Log)
	if err != nil {
		return err
	}
	defer level.Settle()
	if err := credentials.CheckTrust(s); err != nil {
		return err
	}
	kept := new(telemetry.Audit)
	log = slog.New(telemetry.Audited{Handler: log.Handler(), Audit: kept})
	hashes := 0
	if slices.Contains(s.Placed, "user") {
		hashes = settings.HashesOf(s)
	}
	easeMemory(log, memlimit.FromCgroup, hashes)
	folder.WarnOfNetwork(log, s.Config.Data.Dir)
	inherited, err := inheritSockets()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, inherited.close()) }()
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer signal.Stop(hangUps)
	l := life{settings: s, outside: e, log: log, audit: kept, level: level, sockets: inherited, signals: signals, hangUps: hangUps, dir: folder.NewcomerIn(s.Config.Data.Dir)}
	if stopped, err := l.awaitAddress(ctx); stopped || err != nil {
		return err
	}
	return l.live(ctx)
}

// life is what a node starts from, and starts from again where it waits for room on the disk.
type life struct {
	settings *settings.Settings
	outside  program.Environment
	log      *slog.Logger
	audit    *telemetry.Audit
	level    *telemetry.LogLevel
	// sockets stay open until a node is ready: each start is given copies, and one that fails closes those.
	sockets sockets
	signals <-chan os.Signal
	// hangUps have routes taken over anew.
	hangUps <-chan os.Signal
	// dir is the data dir as it was before the first start.
	dir folder.Newcomer
}

// once starts a node and runs it. It reports whether that was all: the node was ready, or a signal ended its start.
func (l *life) once(ctx context.Context) (done bool, err error) {
	s, log := l.settings, l.log
	name, prefix, err := credentials.ToldName(s)
	if err != nil {
		return false, err
	}
	f, err := credentials.ClaimOwnFolder(s, prefix, name)
	if err != nil {
		return false, err
	}
	var refused []string
	defer func() { err = errors.Join(err, f.Release(), l.dir.Withdraw(f.Name, refused)) }()
	if err := l.audit.Open(f.Path); err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, l.audit.Close()) }()
	if err := settings.NoteSettings(f, s.Config.Data.Dir, s.Known(), s.Program.Version); err != nil {
		return false, err
	}
	given, err := l.sockets.copy()
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, given.close()) }()
	n, app, err := l.wire(ctx, f, given)
	if errors.Is(err, credentials.ErrStopped) {
		log.Info("stopped while waiting for a certificate")
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if stopped, err := startApp(ctx, app, n, l.signals); stopped || err != nil {
		refused = n.refused.modules()
		return stopped, AdviseRestore(adviseMoved(settings.AdviseDatabase(n.explainReplaced(ctx, err), s), s), s.Config.Data.Dir, n.storesHere())
	}
	if err := l.sockets.close(); err != nil {
		log.Warn("inherited sockets not closed", "err", err) // the node has its own copies
	}
	n.tellReady(l.outside)
	tellManager(log, daemon.SdNotifyReady)
	forgetStart()
	fault := l.untilOver(ctx, n, app.StopTimeout())
	tellManager(log, daemon.SdNotifyStopping)
	if err := stopApp(context.WithoutCancel(ctx), app, l.signals); err != nil {
		return true, errors.Join(n.explainReplaced(ctx, fault), err)
	}
	log.Info("stopped")
	return true, n.explainReplaced(ctx, fault)
}

// untilOver returns when the node is to stop, with what made it.
func (l *life) untilOver(ctx context.Context, n *node, within time.Duration) (fault error) {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.hangUps:
			n.hangUp()
		case sig := <-l.signals:
			l.log.Info("stopping; a second signal stops at once", "signal", sig.String(), "within", within.String())
			return nil
		case <-n.asked:
			l.log.Info("stopping on an operator's command; a signal stops at once", "within", within.String())
			return nil
		case fault = <-n.fault:
			return fault
		}
	}
}

// wire makes the graph of a node in its folder.
func (l *life) wire(ctx context.Context, f *folder.Folder, given sockets) (n *node, app *fx.App, err error) {
	identity, err := identity(l.settings, f)
	if err != nil {
		return nil, nil, err
	}
	settings.WarnOfDatabase(l.settings, l.log)
	own, err := (&credentials.Loader{Settings: l.settings, Log: l.log, Signals: l.signals}).Load(ctx, f)
	if err != nil {
		return nil, nil, err
	}
	operator, err := operatorPart(l.settings.Program)
	if err != nil {
		return nil, nil, err
	}
	traces := telemetry.TracesOf(ctx, identity, l.outside.Env, l.log)
	app, err = assemble(l.settings, identity, l.log, fx.Supply(f, l.level, given, traces, own), traces.Option(), networked(),
		fx.Provide(newNode), operator, fx.Populate(&n))
	return n, app, err
}

// startApp starts the node, or gives up the start when a signal says so; then it reports stopped.
func startApp(ctx context.Context, app *fx.App, n *node, signals <-chan os.Signal) (stopped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, app.StartTimeout())
	defer cancel()
	started := make(chan error, 1)
	go func() {
		err := app.Start(ctx)
		if ctx.Err() != nil && n.startBegan.Load() {
			<-n.startEnded // fx has walked away from it; one that begins only now finds that it need not
		}
		started <- err
	}()
	select {
	case err := <-started:
		return false, err
	case fault := <-n.fault:
		cancel()
		if err := unlessTwice(started, signals); err != nil && !errors.Is(err, context.Canceled) {
			fault = errors.Join(fault, err)
		}
		return false, fault
	case sig := <-signals:
		n.in.Log.Info("start cancelled; a second signal stops at once", "signal", sig.String())
	}
	cancel()
	if err := unlessTwice(started, signals); err != nil && !errors.Is(err, context.Canceled) {
		return true, err
	}
	// A start that won the race is undone; one that was given up has undone itself.
	return true, stopApp(context.WithoutCancel(ctx), app, signals)
}

// stopApp stops the node in order, or not at all when another signal says so.
func stopApp(ctx context.Context, app *fx.App, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, app.StopTimeout())
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- app.Stop(ctx) }()
	if err := unlessTwice(stopped, signals); err != nil {
		return fmt.Errorf("unclean stop: %w", err)
	}
	return nil
}

// OnceWithin is the time in which signals are taken for one: a Ctrl-C reaches a process from the terminal and again
// from whatever passes it on.
const OnceWithin = 500 * time.Millisecond

// unlessTwice waits for what is being done, or for a second signal.
func unlessTwice(done <-chan error, signals <-chan os.Signal) error {
	first := time.After(OnceWithin)
	for counting := false; ; {
		select {
		case err := <-done:
			return err
		case <-first:
			counting = true
		case <-signals:
			if counting {
				return exit.Errorf("", "stopped at once by a second signal; all confirmed data is safe")
			}
		}
	}
}
