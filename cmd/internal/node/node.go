package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/credentials"
	"holon/cmd/internal/folder"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/telemetry"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry"
	"holon/modules/registry/registryfx"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/adapter"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/web"
)

// startTimeout is for a start that hangs: migrations, and the check of large files after an unclean stop, take as long as
// they take, and one that is cut short would be cut short the next time too. StopTimeout is all the time a stop has, beside
// what lb_grace adds; its steps have less each.
const (
	startTimeout = 24 * time.Hour
	StopTimeout  = 60 * time.Second
)

// assemble makes the one graph of a process. Constructors only validate and allocate, so this opens no file and no
// port; extra options decide whether the graph is run or only looked at.
func assemble(s *settings.Settings, n modules.Node, log *slog.Logger, extra ...fx.Option) (*fx.App, error) {
	placed, err := s.Placement().Options()
	if err != nil {
		return nil, err
	}
	if slices.Contains(s.Placed, string(contract.Gateway)) {
		// The API is optional to the node, and to fx an optional value is absent also when something in it is missing.
		extra = append(extra, fx.Invoke(func(*web.API) {}))
	}
	app := fx.New(
		fx.WithLogger(func() fxevent.Logger { return telemetry.QuietFx(log) }),
		fx.StartTimeout(startTimeout), fx.StopTimeout(StopTimeout+s.Config.LBGrace),
		fx.Supply(s, n, log),
		fx.Provide(newMetrics),
		placed,
		fx.Options(extra...),
	)
	return app, plainly(app.Err(), log)
}

// identity is what the modules may know of the process.
func identity(s *settings.Settings, f *folder.Folder) (modules.Node, error) {
	boot, err := uuid.NewV7()
	if err != nil {
		return modules.Node{}, fmt.Errorf("make a boot id: %w", err)
	}
	roots, err := settings.RootsOf(s)
	if err != nil {
		return modules.Node{}, err
	}
	server, err := settings.DatabaseOf(s)
	if err != nil {
		return modules.Node{}, err
	}
	return modules.Node{
		Server: server,
		Name:   f.Name, Version: s.Program.Version, Boot: boot.String(), DataDir: s.Config.Data.Dir, Dir: f.Path, NewStores: s.NewStores,
		Ports: new(modules.Ports), Roots: roots,
	}, nil
}

// node is a process that runs modules.
type node struct {
	in      nodeParams
	ready   atomic.Bool
	started time.Time
	// able is set once the node has had what it needs of other nodes.
	able atomic.Bool
	// doing is what the node is at while it starts or stops, nil before.
	doing atomic.Pointer[string]
	// startBegan is set when start is called, and startEnded closed when it has returned: fx waits for neither when it gives
	// up.
	startBegan atomic.Bool
	startEnded chan struct{}
	// fault is why a node that was started must stop by itself.
	fault chan error
	// asked is told when an operator has the node stop.
	asked chan struct{}
	// took is how long the start was.
	took time.Duration

	backups *backupDesk
	drains  *drainDesk
	pulses  *pulseDesk
	// consoles are the browsers that may do what a command may.
	consoles *consoleKeys
	fellows  admin.Fellows
	renewer  *credentials.Renewer
	// probes counts the answers of /readyz.
	probes *prometheus.CounterVec
	// refused are the modules that another node or other data of the cluster kept from starting here.
	refused refusedStores
	// watching are the goroutines that follow the cluster.
	watching sync.WaitGroup

	// limits are those that the public API is served in.
	limits web.Limits

	public, admin, health *web.Server
	publicListeners       []net.Listener
	reloading             sync.Mutex
	// healthMu is held while others are told how modules are.
	healthMu sync.Mutex
	running  []step
}

type nodeParams struct {
	fx.In

	Lifecycle fx.Lifecycle
	Settings  *settings.Settings
	Folder    *folder.Folder
	Node      modules.Node
	Log       *slog.Logger
	Gatherer  prometheus.Gatherer
	Metrics   prometheus.Registerer
	Host      *modules.Host
	Board     *modules.Board
	Network   *network
	Calls     *rpc.Dispatcher
	Handlers  *adapter.Adapter
	Operator  *operator
	Level     *telemetry.LogLevel
	Sockets   sockets
	// Credentials are what the node proves itself with.
	Credentials credentials.Credentials
	Traces      telemetry.Traces
	// API and Limits exist where the gateway runs.
	API    *web.API   `optional:"true"`
	Limits web.Limits `optional:"true"`
	// Recorder keeps the failed and the slow requests there.
	Recorder *web.Recorder `optional:"true"`
	// Routes are those to services outside, TLS is the public port's, nil for none.
	Routes *gatewayfx.Routes `optional:"true"`
	TLS    *tls.Config       `optional:"true"`
	// Registry is that of this node, nil where none runs.
	Registry *registryfx.Desk `optional:"true"`
}

// newNode puts the boot into the graph's one hook. Fx skips the hooks that are left when its stop time ends; a list of
// our own stops every step, each within its own time.
func newNode(p nodeParams) (_ *node, err error) {
	n := &node{in: p, consoles: newConsoleKeys(), fault: make(chan error, 1), asked: make(chan struct{}, 1), startEnded: make(chan struct{})}
	n.drains, n.pulses, n.fellows = &drainDesk{node: n}, &pulseDesk{node: n}, admin.NewFellows(p.Calls.For(contract.Node))
	n.renewer = &credentials.Renewer{
		Credentials: p.Credentials, Settings: p.Settings, Folder: p.Folder, Cluster: p.Network.cluster,
		Outdated: p.Network.door.Outdated, Review: p.Network.review, Log: p.Log,
	}
	p.Board.LeavingBy(n.sendsAway)
	p.Board.AwaitedBy(n.awaited)
	if err := n.offerNode(); err != nil {
		return nil, err
	}
	if n.backups, err = newBackupDesk(n, p.Metrics); err != nil {
		return nil, fmt.Errorf("register backup metrics: %w", err)
	}
	if err := n.registerMetrics(); err != nil {
		return nil, fmt.Errorf("register metrics of the node: %w", err)
	}
	if err := p.Network.mesh.Attach(p.Calls, p.Handlers, p.Network.gatewayConns); err != nil {
		return nil, err
	}
	if p.API != nil {
		n.limits = p.Limits
		if n.limits.MaxConns, err = roomForConns(p.Log, n.limits.MaxConns, p.Network.gatewayConns+storage.Files*len(p.Host.Stores())); err != nil {
			return nil, err
		}
		n.public = web.NewServer(p.API, n.limits, p.Log)
		if p.TLS != nil {
			n.public.Secure(p.TLS)
		}
	}
	p.Lifecycle.Append(fx.Hook{OnStart: n.start, OnStop: n.stop})
	return n, nil
}

// operatorPart gives the operator's verbs the clients they need, under the name of the node. A program may lack their modules.
func operatorPart(p program.Program) (fx.Option, error) {
	needs := slices.DeleteFunc([]string{"registry", "user"}, func(name string) bool { return !p.Has(name) })
	type clients struct {
		fx.In

		Users    user.Service     `optional:"true"`
		Registry registry.Service `optional:"true"`
	}
	return modules.Part(p.Modules, "node", contract.Node, needs,
		fx.Provide(func(c clients) *operator { return &operator{users: c.Users, registry: c.Registry} }))
}

// steps are the boot from top to bottom and the stop from bottom to top. Configuration, logger and the node's folder
// are there before, because the graph is made of them.
func (n *node) steps() []step {
	host, grace := n.in.Host, n.in.Settings.Config.LBGrace
	return []step{
		{name: "traces", start: nothing, stop: n.in.Traces.Stop, budget: time.Second},
		{name: "gossip", start: nothing, stop: n.leave, budget: 2 * time.Second},
		{name: "locks", start: n.inFolder(host.ClaimStores), stop: host.CloseStores, budget: time.Second},
		// Before the storage, which may take minutes to check and to migrate: a probe must find the process alive.
		{name: "admin port", start: n.startAdmin, stop: n.stopAdmin, budget: time.Second},
		{name: "health port", start: n.startHealth, stop: n.stopHealth, budget: time.Second},
		{name: "storage", start: n.inFolder(host.OpenStores), stop: host.CloseStores, budget: 6 * time.Second},
		{name: "backups", start: nothing, stop: n.backups.stop, budget: 3 * time.Second},
		{name: "public port", start: n.listenPublic, stop: n.closePublic, budget: time.Second},
		{name: "node port", start: n.startNodePort, stop: n.closeNodePort, budget: time.Second},
		{name: "cluster", start: n.join, stop: n.stopCalls, budget: time.Second},
		{name: "homes", start: n.settle, stop: n.unsettle, budget: time.Second},
		{name: "modules", start: host.Start, stop: stopping(host.Stop), budget: 2 * time.Second},
		{name: "routers", start: host.StartRouters, stop: stopping(host.StopRouters), budget: 7 * time.Second},
		{name: "requests", start: n.servePublic, stop: n.drain, budget: 20 * time.Second, waiting: n.inFlight},
		{name: "relays", start: host.StartRelays, stop: stopping(host.StopRelays), budget: 11 * time.Second},
		{name: "readiness", start: n.announceReady, stop: n.announceStopping, budget: grace + 2*time.Second},
	}
}

// inFolder is a step that may meet files in the data dir that it cannot write to, such as those of a program that root has run.
func (n *node) inFolder(start func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return folder.ExplainFolder(start(ctx), n.in.Settings.Config.Data.Dir)
	}
}
