package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/adminapi"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/node/livemap"
	"holon/cmd/internal/node/move"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
)

// parts are the components of a node.
type parts struct {
	setup       *basis
	settings    *settings.Settings
	identity    modules.Node
	log         *slog.Logger
	fail        func(error)
	requestStop func()

	graph                   graph
	traces                  telemetry.Traces
	state                   *lifecycle.State
	runs                    *lifecycle.ModuleControl
	public                  *ports.Public
	admin, health, redirect *ports.Server
	member                  *membership
	claims                  *homecheck.Claims
	backups                 *ondemand.Manager
	moves                   *adminapi.MoveHandler
	modules                 *adminapi.ModuleReporter
	api                     *adminapi.API
	// continuous is nil without backup.to.
	continuous *continuous.Writer
}

// wire makes the graph of the modules, and the parts of the node around it. It opens nothing.
func (p *parts) wire(ctx context.Context) error {
	s, g := p.settings, &p.graph
	operator, err := operatorPart(s.Program)
	if err != nil {
		return err
	}
	p.traces = telemetry.TracesOf(ctx, p.identity, p.setup.process.outside.Env, p.log)
	if p.setup.process.outside.OwnsProcess {
		p.traces.SetGlobals()
	}
	if err := assemble(s, p.identity, p.log, fx.Supply(p.setup.credentials, p.setup.restored), p.traces.Option(), networked(), operator, fx.Populate(g)); err != nil {
		return err
	}
	w, fellows := g.Network, admin.NewPeers(g.Calls.For(contract.Node))
	if err := w.mesh.Attach(g.Calls, g.Handlers, w.gatewayConns); err != nil {
		return err
	}
	opener := &ports.Opener{Settings: s, Sockets: p.setup.given, Ports: p.identity.Ports, Fail: p.fail, Log: p.log}
	if p.public, err = opener.Public(g.API, g.Limits, g.TLS, p.moduleFiles()); err != nil {
		return err
	}
	toHTTPS, err := newRedirect(s, g.Routes, g.TLS, p.public.Addr)
	if err != nil {
		return err
	}
	p.redirect = opener.Redirect(toHTTPS, p.public.Limits())
	p.state = &lifecycle.State{
		Node: p.identity.Name, Settings: s, Cluster: w.cluster, Host: g.Host, Handlers: g.Handlers, Routes: g.Routes, OnStopping: p.public.Lame, Log: p.log,
	}
	p.runs = lifecycle.NewModuleControl(p.identity.Name, g.Host, p.state)
	g.Board.SetLeavingFunc(p.state.SendsAway)
	g.Board.SetAwaitedFunc(p.state.Awaited)
	renewer := &credentials.Renewer{
		Credentials: p.setup.credentials, Settings: s, NodeDir: p.setup.folder, Cluster: w.cluster, SawNewAuthority: w.door.SawUnknownAuthority, CloseUntrustedPeers: w.review, Log: p.log,
	}
	p.member = &membership{
		network: w, settings: s, opener: opener, renewer: renewer, host: g.Host, calls: g.Calls, fail: p.fail, log: p.log,
		checkFiles: func() { p.public.CheckFiles(p.moduleFiles()) },
	}
	if p.continuous, err = p.newContinuous(); err != nil {
		return err
	}
	p.claims = &homecheck.Claims{
		Node: p.identity.Name, Placed: s.Placed, Cluster: w.cluster, Host: g.Host, Fellows: fellows, Log: p.log,
		Restored: p.setup.restored, Settled: p.continuous.AddStore,
	}
	brokers := &adminapi.BrokerReporter{Node: p.identity.Name, Placement: s.Placement(), Host: g.Host}
	p.modules = &adminapi.ModuleReporter{Host: g.Host, Brokers: brokers.Report, Statuses: g.Board, Log: p.log}
	p.backups, err = ondemand.NewManager(ondemand.Params{
		Node: p.identity, Folder: p.setup.folder, Stores: g.Host.Stores, Ready: p.state.Ready, MinFree: int64(s.Config.Data.MinFree), Log: p.log,
		Topology: p.topology,
	}, g.Metrics)
	if err != nil {
		return fmt.Errorf("register backup metrics: %w", err)
	}
	if p.moves, err = p.newMoves(); err != nil {
		return err
	}
	if p.setup.process.outside.OwnsProcess {
		g.Gatherer = telemetry.WithDefaultMetrics(g.Gatherer, p.log)
	}
	probes, err := adminapi.NewProbeHandler(p.identity.Name, p.state.Faults, g.Gatherer, g.Metrics)
	if err = errors.Join(err, renewer.RegisterMetrics(g.Metrics), registerMetrics(g.Metrics, s.Program, p.identity, g.Host.Stores)); err != nil {
		return fmt.Errorf("register metrics of the node: %w", err)
	}
	p.api = p.adminAPI(fellows, probes)
	p.admin, p.health = opener.Admin(p.api.Handler(), p.setup.folder.WriteAdminAddr), opener.Health(probes.Handler())
	return p.api.RegisterPeerMethods(g.Calls)
}

// moduleFiles is how many open files the modules need that the node has now.
func (p *parts) moduleFiles() int {
	placed, files := p.graph.Host.Placed(), storage.MaxOpenFiles*len(p.graph.Host.Stores())
	if slices.ContainsFunc(p.settings.Program.Modules, func(m modules.Module) bool { return m.HTTP != nil && slices.Contains(placed, m.Name) }) {
		files += p.graph.Network.gatewayConns
	}
	return files
}

// adminAPI gives each handler of the admin API what it needs.
func (p *parts) adminAPI(fellows admin.Peers, probes *adminapi.ProbeHandler) *adminapi.API {
	s, g, w, name := p.settings, p.graph, p.graph.Network, p.identity.Name
	auth := adminapi.NewAuth(p.setup.folder, s.Program.Name, p.identity.DataDir, p.log)
	nodes := &adminapi.ClusterHandler{
		Node: name, Settings: s, Cluster: w.cluster, Peers: fellows, Instances: w.remote.States, Guards: g.Guards,
		Ready: p.state.Ready, Status: p.status,
	}
	services := &adminapi.RegistryHandler{Client: g.Operator.registry, Local: g.Registry.Load, Modules: s.Program.Modules, State: p.state}
	counter := &livemap.Counter{
		Node: p.identity, Uptime: p.state.Uptime, Calls: g.Calls, Events: g.Host.Events, Brokers: p.modules.Brokers, Guards: g.Guards, API: g.API, Routes: g.Routes,
		Moves: p.moves.Journal.Unfinished,
	}
	monitor := &livemap.Monitor{
		Node: p.identity, Modules: s.Program.Modules, Cluster: w.cluster, Own: counter.Pulse, Ask: fellows.Counters, Advice: nodes.Advice(), Log: p.log,
	}
	nodes.MissingModules = monitor.Nowhere
	return &adminapi.API{
		Node: name, Peers: fellows, Auth: auth,
		Status: p.status, Counters: counter.Pulse, Backup: p.backups.Take, LiveMap: monitor,
		Probes:  probes,
		Console: &adminapi.ConsoleHandler{Program: s.Program.Name, DevDir: s.DevConsoleDir, View: w.cluster.View},
		Calls:   &adminapi.CallHandler{Modules: s.Program.Modules, Link: g.Calls.For(contract.Node), Auth: auth},
		Canary:  &adminapi.CanaryHandler{Guards: g.Guards},
		Cluster: nodes,
		Drain: &adminapi.DrainHandler{
			Node: p.identity, PlacedModules: g.Host.Placed, State: p.state, View: w.cluster.View, Peers: fellows, Modules: p.modules, Registry: services,
			RequestsInFlight: p.public.InFlight, CallsInFlight: w.mesh.InFlight, Exit: p.requestStop,
		},
		Events: &adminapi.EventHandler{
			Node: name, Modules: s.Program.Modules, EventAdmin: g.Host.Events, Brokers: p.modules.Brokers,
			Cluster: w.cluster, Peers: fellows, Auth: auth,
		},
		EventTail:    &adminapi.EventTailHandler{Modules: s.Program.Modules, EventAdmin: g.Host.Events, Brokers: p.modules.Brokers, Auth: auth, Ready: p.state.Ready},
		EventChanges: &adminapi.EventChangeHandler{EventAdmin: g.Host.Events, Log: p.log},
		Gateway:      &adminapi.GatewayHandler{Settings: s, API: g.API, Routes: g.Routes, Recorder: g.Recorder, Guards: g.Guards, Public: p.public, Ready: p.state.Ready, Log: p.log},
		LogLevel:     &adminapi.LogLevelHandler{Level: p.setup.process.level},
		Moves:        p.moves,
		Registry:     services,
		Restart:      &adminapi.RestartHandler{Node: name, Host: g.Host, Control: p.runs, Ready: p.state.Ready, HoldBackups: p.backups.Hold, Log: p.log},
		Schedules:    &adminapi.ScheduleHandler{Host: g.Host},
		Users:        &adminapi.UserHandler{Users: g.Operator.users, Accounts: g.Operator.accounts, Mail: g.Operator.mail},
	}
}

// newMoves makes the two sides of the moves to and from this node.
func (p *parts) newMoves() (*adminapi.MoveHandler, error) {
	s, g, members := p.settings, p.graph, p.graph.Network.cluster
	params := &move.Params{
		Node: p.identity, MinFreeBytes: int64(s.Config.Data.MinFree), Journal: p.setup.book, Tracker: move.NewTracker(p.log),
		Peers: admin.NewMovePeers(g.Calls.For(contract.Node)), ReserveModule: p.runs.Reserve, HoldBackups: p.backups.Hold, Timing: move.DefaultTiming,
		NewestBackup: p.continuous.NewestBackup, NodeSettings: map[string]string{},
		HasOnDemandBackup: func() bool { last, _ := p.backups.Last(); return last != nil },
		Modules: &move.LocalModules{
			Config: s, Host: g.Host, StatusTable: g.Board, Cluster: members, Readiness: p.state, Control: p.runs,
			CheckCertificate: p.setup.credentials.CheckModule, OnHandOver: p.continuous.RecordMove, Log: p.log,
			Announcement: func(module string) cluster.Module {
				all := s.Program.Modules
				return placedModule(all[slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == module })], p.identity)
			},
		},
	}
	for _, e := range s.Entries() {
		if strings.HasPrefix(e.Key, "delivery.") || e.Key == "backup.every" || e.Key == "backup.keep" {
			params.NodeSettings[e.Key] = e.Value
		}
	}
	params.NodeSettings["backup.to"] = s.Config.Backup.To
	if err := g.Metrics.Register(params.Tracker); err != nil {
		return nil, fmt.Errorf("register metrics of moves: %w", err)
	}
	return &adminapi.MoveHandler{Source: move.NewSource(params), Target: move.NewTarget(params), Journal: params.Tracker, View: members.View}, nil
}

// newContinuous returns the writer of the continuous backup, nil if that is off.
func (p *parts) newContinuous() (*continuous.Writer, error) {
	s, cluster, host := p.settings, p.graph.Network.cluster, p.graph.Host
	to, err := settings.OpenBackupTarget(s, "")
	if to == nil {
		return nil, err
	}
	w, err := continuous.New(continuous.Params{
		Node: p.identity.Name, Release: p.identity.Version, DataDir: s.Config.Data.Dir, Target: to,
		Interval: s.Config.Backup.Every, Retention: s.Config.Backup.Keep, MinFree: int64(s.Config.Data.MinFree),
		ClusterID: func() string { return cluster.View().Cluster },
		Replaced: func() bool {
			_ = cluster.CheckHome("") // a node that has stood still asks its peers first
			return len(cluster.LostHomes()) > 0
		},
		ClockJumped: func() bool { return host.Events().ClockJump().By != 0 },
		Moves:       func() continuous.Moves { return movesOf(p.setup.book) },
		Topology:    p.topology,
		Log:         p.log,
	}, p.graph.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the continuous backup: %w", err)
	}
	return w, nil
}

// topology returns what a backup of this node records beside the databases.
func (p *parts) topology() json.RawMessage {
	var peers []string
	for _, peer := range p.graph.Network.cluster.View().Nodes {
		if peer.Name != p.identity.Name {
			peers = append(peers, peer.Gossip)
		}
	}
	return topology.Capture(p.identity.DataDir, p.log, peers...)
}

// movesOf returns nothing while the records cannot be read. The writer asks again, and a move reports the error.
func movesOf(book *moves.Journal) (out continuous.Moves) {
	records, err := book.Records()
	if err != nil || len(records) == 0 {
		return out
	}
	out.Records, _ = json.Marshal(records) // they have only plain fields
	out.Destinations = map[string]string{}
	for _, r := range records {
		if r.State == moves.StateHandedOver && r.Kind != moves.KindNoFiles {
			out.Destinations[r.Module] = r.To
		}
	}
	return out
}
