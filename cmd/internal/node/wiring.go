package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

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
	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// nodeComponents holds the components of a node, such as its ports, backups and admin API. The method wire creates and connects them.
type nodeComponents struct {
	// The creator of the struct sets the fields in this first group, before it calls the method wire.
	setup    *nodeSetup
	settings *settings.Settings
	identity modules.Node
	log      *slog.Logger
	// fail stops the node with an error, and requestStop stops it normally.
	fail        func(error)
	requestStop func()

	graph                               injectedDependencies
	traces                              telemetry.TraceExporter
	state                               *lifecycle.State
	moduleControl                       *lifecycle.ModuleControl
	publicPort                          *ports.PublicPort
	adminPort, healthPort, redirectPort *ports.SecondaryPort
	membership                          *clusterMembership
	claims                              *homecheck.StoreClaimer
	backups                             *ondemand.Manager
	moves                               *adminapi.MoveHandler
	moduleReporter                      *adminapi.ModuleStatusReporter
	api                                 *adminapi.API
	// continuousBackup is nil if backup.to is not set. Its methods accept a nil receiver.
	continuousBackup *continuous.Writer
}

// wire creates and connects the node's modules and components. It opens no port and no database.
func (p *nodeComponents) wire(ctx context.Context) error {
	s, g := p.settings, &p.graph
	clientsOption, err := provideAdminClients(s.Program)
	if err != nil {
		return err
	}
	p.traces = telemetry.NewTraceExporter(ctx, p.identity, p.setup.process.env, p.log, p.setup.process.timelines.SpanProcessor())
	if p.setup.process.env.OwnsProcess {
		telemetry.SetOtelPropagator()
		if p.traces.Endpoint != "" { // otherwise connectGlobalTracer does it
			p.traces.SetOtelProvider()
		}
	}
	setup := wiring.ExportValues(p.setup.credentials, p.setup.restored)
	if err := buildFxGraph(s, p.identity, p.log, setup, p.traces.FxOption(), provideNetwork(), clientsOption, wiring.Populate(g)); err != nil {
		return err
	}
	net, peers := g.Network, admin.NewPeerClient(g.Calls.For(contract.Node))
	if err := net.mesh.Attach(g.Calls, g.Handlers, net.gatewayConns); err != nil {
		return err
	}
	opener := &ports.Opener{Settings: s, Sockets: p.setup.sockets, Ports: p.identity.Ports, Fail: p.fail, Log: p.log}
	if p.publicPort, err = opener.NewPublicPort(g.API, g.Limits, g.TLS, p.filesNeededByModules()); err != nil {
		return err
	}
	p.publicPort.KeepClosed = p.setup.process.env.Embedded && s.Origin("http.addr").Layer == loader.FromDefault
	toHTTPS, err := newHTTPSRedirect(s, g.Routes, g.TLS, p.publicPort.Addr)
	if err != nil {
		return err
	}
	p.redirectPort = opener.NewRedirectPort(toHTTPS, p.publicPort.Limits())
	p.state = &lifecycle.State{
		Node: p.identity.Name, Settings: s, Cluster: net.cluster, Host: g.Host, Handlers: g.Handlers, Routes: g.Routes, OnStopping: p.publicPort.DisableKeepAlive, Log: p.log,
	}
	p.moduleControl = lifecycle.NewModuleControl(p.identity.Name, g.Host, p.state)
	g.StatusTable.SetLeavingFunc(p.state.OutOfRotation)
	g.StatusTable.SetAwaitedFunc(p.state.UnmetRequirement)
	renewer := &credentials.CertificateRenewer{
		Credentials: p.setup.credentials, Settings: s, NodeDir: p.setup.nodeDir, Cluster: net.cluster, SawNewAuthority: net.peerAuth.SawUnknownAuthority, CloseUntrustedPeers: net.closeUntrustedConns, Log: p.log,
	}
	p.membership = &clusterMembership{
		network: net, settings: s, opener: opener, renewer: renewer, host: g.Host, calls: g.Calls, fail: p.fail, log: p.log,
		checkOpenFiles: func() { p.publicPort.WarnIfFileLimitTooLow(p.filesNeededByModules()) },
	}
	if p.continuousBackup, err = p.newContinuousBackup(); err != nil {
		return err
	}
	p.claims = &homecheck.StoreClaimer{
		Node: p.identity.Name, Placed: s.Placed, Cluster: net.cluster, Host: g.Host, Peers: peers, Log: p.log,
		Restored: p.setup.restored, OnClaimed: p.continuousBackup.AddStore,
	}
	brokers := &adminapi.BrokerStatusReporter{Node: p.identity.Name, Placement: s.Placement(), Host: g.Host}
	declared := kernel.Declare(s.Program.Modules)
	p.moduleReporter = &adminapi.ModuleStatusReporter{
		Host: g.Host, Brokers: brokers.Report, Statuses: g.StatusTable, Log: p.log, SharesCommits: declared.SharesCommits,
	}
	p.backups, err = ondemand.NewManager(ondemand.Params{
		Node: p.identity, Folder: p.setup.nodeDir, Stores: g.Host.Stores, Ready: p.state.Ready, MinFree: int64(s.Config.Data.MinFree), Log: p.log,
		Topology: p.describeClusterForBackup,
	}, g.Metrics)
	if err != nil {
		return fmt.Errorf("register backup metrics: %w", err)
	}
	if p.moves, err = p.newMoveHandler(); err != nil {
		return err
	}
	if p.setup.process.env.OwnsProcess {
		g.Gatherer = telemetry.MergeWithDefaultRegistry(g.Gatherer, p.log)
	}
	probes, err := adminapi.NewProbeHandler(p.identity.Name, p.state.ReadinessErrors, g.Gatherer, g.Metrics)
	if err = errors.Join(err, renewer.RegisterMetrics(g.Metrics), registerNodeMetrics(g.Metrics, s.Program, p.identity, g.Host.Stores)); err != nil {
		return fmt.Errorf("register metrics of the node: %w", err)
	}
	p.api = p.newAdminAPI(peers, probes)
	p.adminPort, p.healthPort = opener.NewAdminPort(p.api.Handler(), p.recordAdminAddr), opener.NewHealthPort(probes.Handler())
	return p.api.RegisterPeerMethods(g.Calls)
}

// connectGlobalTracer makes otel.Tracer record spans for the console. It runs after the modules have started, because a module may set its
// own provider, and a tracer in a package variable stays with the first provider that is set.
func (p *nodeComponents) connectGlobalTracer(context.Context) error {
	if p.setup.process.env.OwnsProcess {
		p.traces.SetOtelProvider()
	}
	return nil
}

// recordAdminAddr lets commands on this machine find the node.
func (p *nodeComponents) recordAdminAddr(addr string) error {
	if p.setup.process.env.Embedded {
		return p.setup.nodeDir.WriteAdminAddr(addr, 0)
	}
	return p.setup.nodeDir.WriteAdminAddr(addr, os.Getpid())
}

// filesNeededByModules returns how many file descriptors the node's current modules may need.
func (p *nodeComponents) filesNeededByModules() int {
	placed, files := p.graph.Host.Placed(), sqlite.MaxOpenFiles*len(p.graph.Host.Stores())
	if slices.ContainsFunc(p.settings.Program.Modules, func(m kernel.Module) bool { return m.HTTP != nil && slices.Contains(placed, m.Name) }) {
		files += p.graph.Network.gatewayConns
	}
	return files
}

// newAdminAPI creates the admin API, and gives each of its handlers the values that it needs.
func (p *nodeComponents) newAdminAPI(peers admin.PeerClient, probes *adminapi.ProbeHandler) *adminapi.API {
	s, g, net, name := p.settings, p.graph, p.graph.Network, p.identity.Name
	timelines := p.setup.process.timelines
	auth := adminapi.NewAuth(p.setup.nodeDir, s.Program.CommandName(), p.identity.DataDir, p.log)
	nodes := &adminapi.ClusterHandler{
		Node: name, Settings: s, Cluster: net.cluster, Peers: peers, Instances: net.remote.States, Guards: g.Guards,
		Ready: p.state.Ready, Status: p.status,
	}
	services := &adminapi.RegistryHandler{Client: g.AdminClients.registry, Local: g.Registry.Load, Modules: s.Program.Modules, State: p.state}
	counter := &livemap.CounterCollector{
		Node: p.identity, Uptime: p.state.Uptime, Calls: g.Calls, Events: g.Host.Events, Brokers: p.moduleReporter.Brokers, Guards: g.Guards, API: g.API, Routes: g.Routes,
		Moves: p.moves.Tracker.Unfinished, Host: g.Host, StartedAfterCrash: p.setup.nodeDir.PreviousRunCrashed,
	}
	monitor := &livemap.Monitor{
		Node: p.identity, Modules: s.Program.Modules, Cluster: net.cluster, LocalCounters: counter.Collect, PeerCounters: peers.Counters, Advice: nodes.CommandSuggester(), Log: p.log,
	}
	nodes.MissingModules = monitor.MissingModules
	return &adminapi.API{
		Node: name, Peers: peers, Auth: auth,
		Status: p.status, Counters: counter.Collect, Backup: p.backups.TakeBackup, LiveMap: monitor,
		Probes:  probes,
		Console: &adminapi.ConsoleHandler{Node: p.identity, Settings: s, View: net.cluster.View},
		Calls:   &adminapi.ModuleCallHandler{Modules: s.Program.Modules, Link: g.Calls.For(contract.Node), Auth: auth},
		Canary:  &adminapi.CanaryHandler{Guards: g.Guards},
		Cluster: nodes,
		Drain: &adminapi.DrainHandler{
			Node: p.identity, PlacedModules: g.Host.Placed, State: p.state, View: net.cluster.View, Peers: peers, Modules: p.moduleReporter, Registry: services,
			RequestsInFlight: p.publicPort.RequestsInFlight, CallsInFlight: net.mesh.InFlight, Exit: p.requestStop,
		},
		Events: &adminapi.EventHandler{
			Node: name, Modules: s.Program.Modules, EventAdmin: g.Host.Events, Brokers: p.moduleReporter.Brokers,
			Cluster: net.cluster, Peers: peers, Auth: auth,
		},
		EventTail:    &adminapi.EventTailHandler{Modules: s.Program.Modules, EventAdmin: g.Host.Events, Brokers: p.moduleReporter.Brokers, Auth: auth, Ready: p.state.Ready},
		EventChanges: &adminapi.EventChangeHandler{EventAdmin: g.Host.Events, Log: p.log},
		Gateway:      &adminapi.GatewayHandler{Settings: s, API: g.API, Routes: g.Routes, Recorder: g.Recorder, Timelines: timelines, Guards: g.Guards, Public: p.publicPort, Ready: p.state.Ready, Log: p.log},
		LogLevel:     &adminapi.LogLevelHandler{Level: p.setup.process.logLevel},
		Moves:        p.moves,
		Orgs:         g.AdminClients.orgs,
		Program:      &adminapi.ProgramHandler{Settings: s, API: g.API, Routes: g.Routes, Public: p.publicPort},
		Registry:     services,
		Requests:     &adminapi.RequestHandler{Node: name, Store: timelines, Recorder: g.Recorder, View: net.cluster.View, Auth: auth},
		Restart:      &adminapi.RestartHandler{Node: name, Host: g.Host, Control: p.moduleControl, Ready: p.state.Ready, HoldBackups: p.backups.TryPauseBackups, Log: p.log},
		Erasures:     &adminapi.ErasureHandler{Eraser: g.Host.Eraser()},
		Flows:        &adminapi.FlowHandler{FlowAdmin: g.Host.Flows, Auth: auth},
		Schedules:    &adminapi.ScheduleHandler{Host: g.Host},
		Users:        &adminapi.UserHandler{Users: g.AdminClients.users, Accounts: g.AdminClients.accounts, Mail: g.AdminClients.mail, Customers: g.AdminClients.customers},
	}
}

// newMoveHandler creates the admin handler for holon move, which moves modules to and from this node.
func (p *nodeComponents) newMoveHandler() (*adminapi.MoveHandler, error) {
	s, g, members := p.settings, p.graph, p.graph.Network.cluster
	params := &move.Params{
		Node: p.identity, MinFreeBytes: int64(s.Config.Data.MinFree), Journal: p.setup.moveJournal, Tracker: move.NewProgressTracker(p.log),
		Peers: admin.NewMovePeerClient(g.Calls.For(contract.Node)), ReserveModule: p.moduleControl.Reserve, HoldBackups: p.backups.TryPauseBackups, Timing: move.DefaultTiming,
		NewestBackup: p.continuousBackup.NewestBackup, NodeSettings: map[string]string{}, IgnoresDatabaseURL: s.IgnoresDatabaseURL,
		HasOnDemandBackup: func() bool { last, _ := p.backups.LastBackup(); return last != nil },
		Modules: &move.LocalModules{
			Config: s, Host: g.Host, StatusTable: g.StatusTable, Cluster: members, Readiness: p.state, Control: p.moduleControl,
			CheckCertificate: p.setup.credentials.CheckModuleAllowed, OnHandOver: p.continuousBackup.RecordMove, Log: p.log,
			Announcement: func(module string) cluster.Module {
				all := s.Program.Modules
				return describeModuleForGossip(all[slices.IndexFunc(all, func(m kernel.Module) bool { return m.Name == module })], p.identity)
			},
		},
	}
	for _, e := range s.Entries() {
		if strings.HasPrefix(e.Key, "delivery.") || e.Key == "backup.every" || e.Key == "backup.keep" {
			params.NodeSettings[e.Key] = e.Value
		}
	}
	params.NodeSettings["backup.to"] = s.Config.Backup.To
	params.NodeSettings["smtp.addr"] = s.SMTP.Addr
	for _, m := range s.Program.Modules {
		if m.MaySendMail() {
			params.MailModules = append(params.MailModules, m.Name)
		}
	}
	if err := g.Metrics.Register(params.Tracker); err != nil {
		return nil, fmt.Errorf("register metrics of moves: %w", err)
	}
	return &adminapi.MoveHandler{Source: move.NewSource(params), Target: move.NewTarget(params), Tracker: params.Tracker, View: members.View}, nil
}

// newContinuousBackup returns the writer of the continuous backup, or nil if backup.to is not set.
func (p *nodeComponents) newContinuousBackup() (*continuous.Writer, error) {
	s, cluster, host := p.settings, p.graph.Network.cluster, p.graph.Host
	target, err := settings.OpenBackupTarget(s, "")
	if target == nil {
		return nil, err
	}
	writer, err := continuous.New(continuous.Params{
		Node: p.identity.Name, Release: p.identity.Version, DataDir: s.Config.Data.Dir, Target: target,
		Interval: s.Config.Backup.Every, Retention: s.Config.Backup.Keep, MinFree: int64(s.Config.Data.MinFree),
		ClusterID: func() string { return cluster.View().Cluster },
		Replaced: func() bool {
			_ = cluster.CheckHome("") // if the process was suspended, this first exchanges state with the peers
			return len(cluster.LostHomes()) > 0
		},
		ClockJumped: func() bool { return host.Events().ClockJump().By != 0 },
		Moves:       func() continuous.ModuleMoves { return readMovesForBackup(p.setup.moveJournal) },
		Topology:    p.describeClusterForBackup,
		Log:         p.log,
	}, p.graph.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the continuous backup: %w", err)
	}
	return writer, nil
}

// describeClusterForBackup returns facts about the cluster, such as the peers' addresses, as JSON. Each backup saves them next to the
// databases.
func (p *nodeComponents) describeClusterForBackup() json.RawMessage {
	var peers []string
	for _, peer := range p.graph.Network.cluster.View().Nodes {
		if peer.Name != p.identity.Name {
			peers = append(peers, peer.Gossip)
		}
	}
	return topology.CaptureSnapshot(p.identity.DataDir, p.log, peers...)
}

// readMovesForBackup returns the records of the modules that have moved to or from this node. The continuous backup saves them with the
// data.
//
// If the records cannot be read, the result is empty. The error can be dropped: the backup calls this function again later, and the
// next move reports the error.
func readMovesForBackup(journal *moves.Journal) (out continuous.ModuleMoves) {
	records, err := journal.Records()
	if err != nil || len(records) == 0 {
		return out
	}
	out.Records, _ = json.Marshal(records) // cannot fail, because records have only plain fields
	out.Destinations = map[string]string{}
	for _, r := range records {
		if r.State == moves.StateHandedOver && r.Kind != moves.KindNoFiles {
			out.Destinations[r.Module] = r.To
		}
	}
	return out
}
