package adminapi

import (
	"context"
	"net/http"
	"net/http/pprof"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
	"holon/transport/rpc"
	"holon/transport/status"
)

// API is the admin API of a node. Each handler holds only what its routes need.
type API struct {
	// Node is the node's name.
	Node    string
	Fellows admin.Peers
	Auth    *Auth

	Status func(context.Context) admin.NodeStatus
	Counts func() admin.NodeCounters
	Backup func(context.Context, admin.BackupRequest) (any, error)
	Pulse  *livemap.Monitor

	Probes       *ProbeHandler
	Console      *ConsoleHandler
	Calls        *CallHandler
	Canary       *CanaryHandler
	Cluster      *ClusterHandler
	Drain        *DrainHandler
	Events       *EventHandler
	EventTail    *EventTailHandler
	EventChanges *EventChangeHandler
	Gateway      *GatewayHandler
	Level        *LevelHandler
	Moves        *MoveHandler
	Registry     *RegistryHandler
	Restart      *RestartHandler
	Schedules    *ScheduleHandler
	Users        *UserHandler
}

// Handler is everything an operator reaches.
func (a *API) Handler() http.Handler {
	mux, forward := a.Probes.Handler(), a.newForwarder()
	meter := &meterHandler{program: a.Cluster.Settings.Program, view: a.Cluster.Cluster.View, forward: forward}
	mux.HandleFunc("GET /{$}", listPaths)
	a.Console.mountConsole(mux)
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) { writeJSON(w, http.StatusOK, a.Status(r.Context())) })
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /members", told(a.Cluster.listMembers))
	mux.HandleFunc("GET /candidates", told(a.Cluster.listCandidates))
	mux.HandleFunc("GET /cluster", told(a.Cluster.listStatuses))
	mux.HandleFunc("GET /pulse", told(a.Pulse.ServeMap))
	mux.HandleFunc("GET /pulse/feed", a.Pulse.ServeFeed)
	mux.HandleFunc("GET /meter", told(meter.readMeter))
	mux.HandleFunc("GET /catalogue", told(a.Registry.readCatalogue))
	mux.HandleFunc("POST /registry/release", a.Auth.verb("registry release", a.Registry.releaseVerb))
	mux.HandleFunc("GET /schedules", told(a.Schedules.listSchedules))
	mux.HandleFunc("POST /schedules/run", a.Auth.verb("schedules run", ordered(a.Schedules.runSchedule)))
	mux.HandleFunc("POST /drain", a.Auth.verb("drain", ordered(a.Drain.drainVerb)))
	mux.HandleFunc("POST /undrain", a.Auth.verb("undrain", ordered(a.Drain.undrainVerb)))
	mux.HandleFunc("POST "+admin.MovePath, a.Moves.serveMove(a.Auth, forward))
	mux.HandleFunc("POST /call", a.Calls.serve)
	mux.HandleFunc("POST /backup", a.Auth.verb("backup", ordered(a.Backup)))
	a.Users.mount(mux, a.Auth)
	a.Auth.mountConsoleKeys(mux)
	a.mountDesks(mux)
	mux.HandleFunc("POST /try", a.Auth.verbSaying(triedOrder, "try", ordered(a.Gateway.try)))
	mux.HandleFunc("GET /nodes/{node}/{path...}", forward.serveDesk)
	mux.HandleFunc("POST /nodes/{node}/{path...}", forward.serveDesk)
	return localOnly(mux)
}

// What a node knows alone, its requests, routes, events and the level of its log, can be asked of every node of the cluster: at /nodes/NODE/
// stand the same paths as on that node's own admin port, with the same protection.

// mountDesks adds what other nodes may ask on behalf of their operators. Nothing else is ever answered to them in this way.
func (a *API) mountDesks(mux *http.ServeMux) {
	mux.HandleFunc("GET /requests", told(a.Gateway.listRequests))
	mux.HandleFunc("GET "+samplesPath, a.Gateway.serveSamples)
	mux.HandleFunc("GET /routes", told(a.Gateway.listRoutes))
	mux.HandleFunc("GET /routes/match", told(a.Gateway.matchRoute))
	mux.HandleFunc("POST /routes/reload", a.Auth.verb("routes reload", a.Gateway.reloadVerb))
	mux.HandleFunc("GET /canary", told(a.Canary.listGuards))
	mux.HandleFunc("POST /canary/retry", a.Auth.verb("canary retry", ordered(a.Canary.retry)))
	mux.HandleFunc("GET /log-level", told(a.Level.showLevel))
	mux.HandleFunc("POST /log-level", a.Auth.verb("log-level", ordered(a.Level.changeLevel)))
	mux.HandleFunc("POST /restart", a.Auth.verb("restart", ordered(a.Restart.restart)))
	mux.HandleFunc("GET /events", told(a.Events.list))
	mux.HandleFunc("GET /events/cluster", told(a.Events.clusterEvents))
	mux.HandleFunc("GET /events/backlog", told(a.Events.backlog))
	mux.HandleFunc("GET /events/due", told(a.Events.due))
	mux.HandleFunc("GET /events/{id}", told(a.Events.show))
	mux.HandleFunc("GET /events/tail", told(a.EventTail.tail))
	mux.HandleFunc("POST /events/due", a.Auth.verb("events due", ordered(a.EventChanges.hasten)))
	mux.HandleFunc("POST /events/retry", a.Auth.verb("events retry", a.EventChanges.retry))
	mux.HandleFunc("POST /events/replay", a.Auth.verb("events replay", a.EventChanges.replay))
	mux.HandleFunc("POST /events/drop", a.Auth.verb("events drop", a.EventChanges.drop))
	a.Moves.mountMoves(mux, a.Auth)
}

// OfferNode has the dispatcher answer other nodes, once it serves the node's contract.
func (a *API) OfferNode(calls *rpc.Dispatcher) error {
	forward := a.newForwarder()
	return calls.Register(admin.NodeContract,
		rpc.Handle(admin.MethodStatus, func(ctx context.Context, _ admin.StatusRequest) (admin.NodeStatus, error) { return a.Status(ctx), nil }),
		rpc.Handle(admin.MethodCounters, func(context.Context, admin.CountersRequest) (admin.NodeCounters, error) { return a.Counts(), nil }),
		rpc.Handle(admin.MethodEvents, a.Events.page),
		rpc.Handle(admin.MethodForwardRead, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return forward.ownDesk(ctx, r, false)
		}),
		rpc.Handle(admin.MethodForwardCommand, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return forward.ownDesk(ctx, r, true)
		}),
		rpc.Handle(admin.MethodMoveQuery, a.Moves.Source.Answer),
		rpc.Handle(admin.MethodMoveMessage, func(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
			return a.Moves.Target.Receive(ctx, rpc.PeerOf(ctx), m)
		}),
		rpc.Handle(admin.MethodDrain, func(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
			reply, err := a.Drain.drain(ctx, r)
			reply.Calls = max(reply.Calls-1, 0) // this one does not count
			return reply, err
		}),
		rpc.Handle(admin.MethodUndrain, a.Drain.undrain))
}

// listPaths tells a program what there is, and shows a browser the console.
func listPaths(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Redirect(w, r, admin.ConsolePath, http.StatusFound)
		return
	}
	writeJSON(w, http.StatusOK, []string{
		"/console/", "/status", "/members", "/candidates", "/cluster", "/pulse", "/requests", "/meter", "/routes", "/canary", "/catalogue", "/events", "/schedules",
		"/log-level", "/livez", "/readyz", "/metrics", "/debug/pprof/",
	})
}

var errNotReady = status.New(status.Unavailable, "node_not_ready", "the node is starting or stopping")

// absent refuses what a module would do that the program does not have.
func absent(module string) error {
	return status.New(status.NotFound, "no_such_module", "this program has no module %s", module)
}
