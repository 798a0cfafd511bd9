package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

// wire makes the graph of the modules, and the parts of the node around it. It opens nothing.
func (n *node) wire(ctx context.Context) error {
	s, g := n.settings, &n.graph
	operator, err := operatorPart(s.Program)
	if err != nil {
		return err
	}
	n.traces = telemetry.TracesOf(ctx, n.identity, n.outside.Env, n.log)
	if n.outside.OwnsProcess {
		n.traces.SetGlobals()
	}
	if err := assemble(s, n.identity, n.log, fx.Supply(n.credentials, n.restored), n.traces.Option(), networked(), operator, fx.Populate(g)); err != nil {
		return err
	}
	w, fellows := g.Network, admin.NewPeers(g.Calls.For(contract.Node))
	if err := w.mesh.Attach(g.Calls, g.Handlers, w.gatewayConns); err != nil {
		return err
	}
	opener := &ports.Opener{Settings: s, Sockets: n.given, Ports: n.identity.Ports, Fail: n.broken, Log: n.log}
	if n.public, err = opener.Public(g.API, g.Limits, g.TLS, n.moduleFiles()); err != nil {
		return err
	}
	toHTTPS, err := newRedirect(s, g.Routes, g.TLS, n.public.Addr)
	if err != nil {
		return err
	}
	n.redirect = opener.Redirect(toHTTPS, n.public.Limits())
	n.state = &lifecycle.State{
		Node: n.identity.Name, Settings: s, Cluster: w.cluster, Host: g.Host, Handlers: g.Handlers, Routes: g.Routes, OnStopping: n.public.Lame, Log: n.log,
	}
	n.runs = lifecycle.NewModuleControl(n.identity.Name, g.Host, n.state)
	g.Board.SetLeavingFunc(n.state.SendsAway)
	g.Board.SetAwaitedFunc(n.state.Awaited)
	n.boot = &boot{state: n.state, signals: n.signals, faults: n.fault, stopTimeout: n.stopTimeout, log: n.log}
	renewer := &credentials.Renewer{
		Credentials: n.credentials, Settings: s, Folder: n.folder, Cluster: w.cluster, Outdated: w.door.SawUnknownAuthority, Review: w.review, Log: n.log,
	}
	n.member = &membership{
		network: w, settings: s, opener: opener, renewer: renewer, host: g.Host, calls: g.Calls, fail: n.broken, log: n.log,
		checkFiles: func() { n.public.CheckFiles(n.moduleFiles()) },
	}
	if n.continuous, err = n.newContinuous(); err != nil {
		return err
	}
	n.claims = &homecheck.Claims{
		Node: n.identity.Name, Placed: s.Placed, Cluster: w.cluster, Host: g.Host, Fellows: fellows, Log: n.log,
		Restored: n.restored, Settled: n.continuous.Follow,
	}
	brokers := &adminapi.BrokerReporter{Node: n.identity.Name, Placement: s.Placement(), Host: g.Host}
	n.modules = &adminapi.ModuleReporter{Host: g.Host, Brokers: brokers.Report, Board: g.Board, Log: n.log}
	n.backups, err = ondemand.NewManager(ondemand.Params{
		Node: n.identity, Folder: n.folder, Stores: g.Host.Stores, Ready: n.state.Ready, MinFree: int64(s.Config.Data.MinFree), Log: n.log,
		Topology: n.topology,
	}, g.Metrics)
	if err != nil {
		return fmt.Errorf("register backup metrics: %w", err)
	}
	if n.moves, err = n.newMoves(); err != nil {
		return err
	}
	if n.outside.OwnsProcess {
		g.Gatherer = telemetry.WithDefaultMetrics(g.Gatherer, n.log)
	}
	probes, err := adminapi.NewProbeHandler(n.identity.Name, n.state.Faults, g.Gatherer, g.Metrics)
	if err = errors.Join(err, renewer.Register(g.Metrics), registerMetrics(g.Metrics, s.Program, n.identity, g.Host.Stores)); err != nil {
		return fmt.Errorf("register metrics of the node: %w", err)
	}
	n.api = n.adminAPI(fellows, probes)
	n.admin, n.health = opener.Admin(n.api.Handler(), n.folder.Announce), opener.Health(probes.Handler())
	return n.api.OfferNode(g.Calls)
}

// moduleFiles is how many open files the modules need that the node has now.
func (n *node) moduleFiles() int {
	placed, files := n.graph.Host.Placed(), storage.MaxOpenFiles*len(n.graph.Host.Stores())
	if slices.ContainsFunc(n.settings.Program.Modules, func(m modules.Module) bool { return m.HTTP != nil && slices.Contains(placed, m.Name) }) {
		files += n.graph.Network.gatewayConns
	}
	return files
}

// adminAPI gives each handler of the admin API what it needs.
func (n *node) adminAPI(fellows admin.Peers, probes *adminapi.ProbeHandler) *adminapi.API {
	s, g, w, name := n.settings, n.graph, n.graph.Network, n.identity.Name
	auth := adminapi.NewAuth(n.folder, s.Program.Name, n.identity.DataDir, n.log)
	nodes := &adminapi.ClusterHandler{
		Node: name, Settings: s, Cluster: w.cluster, Fellows: fellows, Instances: w.remote.States, Guards: g.Guards,
		Ready: n.state.Ready, Status: n.status,
	}
	services := &adminapi.RegistryHandler{Client: g.Operator.registry, Local: g.Registry.Load, Modules: s.Program.Modules, State: n.state}
	counter := &livemap.Counter{
		Node: n.identity, Uptime: n.state.Uptime, Calls: g.Calls, Events: g.Host.Events, Brokers: n.modules.Brokers, Guards: g.Guards, API: g.API, Routes: g.Routes,
		Moves: n.moves.Journal.Unfinished,
	}
	monitor := &livemap.Monitor{
		Node: n.identity, Modules: s.Program.Modules, Cluster: w.cluster, Own: counter.Pulse, Ask: fellows.Counters, Advice: nodes.Advice(), Log: n.log,
	}
	nodes.Nowhere = monitor.Nowhere
	return &adminapi.API{
		Node: name, Fellows: fellows, Auth: auth,
		Status: n.status, Counts: counter.Pulse, Backup: n.backups.Take, Pulse: monitor,
		Probes:  probes,
		Console: &adminapi.ConsoleHandler{Program: s.Program.Name, Dir: s.DevConsoleDir, View: w.cluster.View},
		Calls:   &adminapi.CallHandler{Modules: s.Program.Modules, Link: g.Calls.For(contract.Node), Auth: auth},
		Canary:  &adminapi.CanaryHandler{Guards: g.Guards},
		Cluster: nodes,
		Drain: &adminapi.DrainHandler{
			Node: n.identity, Placed: g.Host.Placed, State: n.state, View: w.cluster.View, Fellows: fellows, Modules: n.modules, Registry: services,
			Requests: n.public.InFlight, Calls: w.mesh.InFlight, Exit: n.leaveNow,
		},
		Events: &adminapi.EventHandler{
			Node: name, Modules: s.Program.Modules, Office: g.Host.Events, Brokers: n.modules.Brokers,
			Cluster: w.cluster, Fellows: fellows, Auth: auth,
		},
		EventTail:    &adminapi.EventTailHandler{Modules: s.Program.Modules, Office: g.Host.Events, Brokers: n.modules.Brokers, Auth: auth, Ready: n.state.Ready},
		EventChanges: &adminapi.EventChangeHandler{Office: g.Host.Events, Log: n.log},
		Gateway:      &adminapi.GatewayHandler{Settings: s, API: g.API, Routes: g.Routes, Recorder: g.Recorder, Guards: g.Guards, Public: n.public, Ready: n.state.Ready, Log: n.log},
		Level:        &adminapi.LevelHandler{Level: n.level},
		Moves:        n.moves,
		Registry:     services,
		Restart:      &adminapi.RestartHandler{Node: name, Host: g.Host, Runs: n.runs, Ready: n.state.Ready, HoldBackups: n.backups.Hold, Log: n.log},
		Schedules:    &adminapi.ScheduleHandler{Host: g.Host},
		Users:        &adminapi.UserHandler{Users: g.Operator.users, Accounts: g.Operator.accounts, Mail: g.Operator.mail},
	}
}

// newMoves makes the two sides of the moves to and from this node.
func (n *node) newMoves() (*adminapi.MoveHandler, error) {
	s, g, members := n.settings, n.graph, n.graph.Network.cluster
	p := &move.Params{
		Node: n.identity, MinFree: int64(s.Config.Data.MinFree), Book: n.book, Journal: move.NewJournal(n.log),
		Peers: admin.NewMovePeers(g.Calls.For(contract.Node)), Reserve: n.runs.Reserve, HoldBackups: n.backups.Hold, Limits: move.DefaultLimits,
		NewestBackup: n.continuous.NewestBackup, NodeSettings: map[string]string{},
		BackedUp: func() bool { last, _ := n.backups.Last(); return last != nil },
		Modules: &move.Local{
			Config: s, Host: g.Host, Board: g.Board, Cluster: members, Readiness: n.state, Runs: n.runs,
			Allows: n.credentials.Allows, Left: n.continuous.Left, Log: n.log,
			Announcement: func(module string) cluster.Module {
				all := s.Program.Modules
				return placedModule(all[slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == module })], n.identity)
			},
		},
	}
	for _, e := range s.Entries() {
		if strings.HasPrefix(e.Key, "delivery.") || e.Key == "backup.every" || e.Key == "backup.keep" {
			p.NodeSettings[e.Key] = e.Value
		}
	}
	p.NodeSettings["backup.to"] = s.Config.Backup.To
	if err := g.Metrics.Register(p.Journal); err != nil {
		return nil, fmt.Errorf("register metrics of moves: %w", err)
	}
	return &adminapi.MoveHandler{Source: move.NewSource(p), Target: move.NewTarget(p), Journal: p.Journal, View: members.View}, nil
}

// newContinuous returns the writer of the continuous backup, nil if that is off.
func (n *node) newContinuous() (*continuous.Writer, error) {
	s, cluster, host := n.settings, n.graph.Network.cluster, n.graph.Host
	to, err := settings.OpenBackupTarget(s, "")
	if to == nil {
		return nil, err
	}
	w, err := continuous.New(continuous.Params{
		Node: n.identity.Name, Release: n.identity.Version, DataDir: s.Config.Data.Dir, Target: to,
		Every: s.Config.Backup.Every, Keep: s.Config.Backup.Keep, MinFree: int64(s.Config.Data.MinFree),
		Cluster: func() string { return cluster.View().Cluster },
		Replaced: func() bool {
			_ = cluster.CheckHome("") // a node that has stood still asks its peers first
			return len(cluster.LostHomes()) > 0
		},
		ClockJumped: func() bool { return host.Events().ClockJump().By != 0 },
		Moves:       func() continuous.Moves { return movesOf(n.book) },
		Topology:    n.topology,
		Log:         n.log,
	}, n.graph.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics of the continuous backup: %w", err)
	}
	return w, nil
}

// topology returns what a backup of this node records beside the databases.
func (n *node) topology() json.RawMessage {
	var peers []string
	for _, peer := range n.graph.Network.cluster.View().Nodes {
		if peer.Name != n.identity.Name {
			peers = append(peers, peer.Gossip)
		}
	}
	return topology.Capture(n.identity.DataDir, n.log, peers...)
}

// movesOf returns nothing while the records cannot be read. The writer asks again, and a move reports the error.
func movesOf(book *moves.Journal) (out continuous.Moves) {
	records, err := book.Records()
	if err != nil || len(records) == 0 {
		return out
	}
	out.Records, _ = json.Marshal(records) // they have only plain fields
	out.Given = map[string]string{}
	for _, r := range records {
		if r.State == moves.Given && r.Kind != moves.NoFiles {
			out.Given[r.Module] = r.To
		}
	}
	return out
}

// stopContinuous never fails a stop: the data dir has all that the target lacks.
func (n *node) stopContinuous(ctx context.Context) error {
	_ = within(ctx, func() error { n.continuous.Stop(ctx); return nil })
	return nil
}
