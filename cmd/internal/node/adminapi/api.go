package adminapi

import (
	"context"
	"net/http"
	"net/http/pprof"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

// API collects the handlers of a node's admin port, and maps routes to them. Each handler holds only what its routes need.
type API struct {
	// Node is the node's name.
	Node  string
	Peers admin.PeerClient
	Auth  *Auth

	Status   func(context.Context) admin.NodeStatus
	Counters func() admin.NodeCounters
	Backup   func(context.Context, admin.BackupRequest) (any, error)
	LiveMap  *livemap.Monitor

	Probes       *ProbeHandler
	Console      *ConsoleHandler
	Calls        *ModuleCallHandler
	Canary       *CanaryHandler
	Cluster      *ClusterHandler
	Drain        *DrainHandler
	Erasures     *ErasureHandler
	Events       *EventHandler
	EventTail    *EventTailHandler
	EventChanges *EventChangeHandler
	Flows        *FlowHandler
	Gateway      *GatewayHandler
	LogLevel     *LogLevelHandler
	Moves        *MoveHandler
	Orgs         OrgHandler
	Program      *ProgramHandler
	Registry     *RegistryHandler
	Requests     *RequestHandler
	Restart      *RestartHandler
	Schedules    *ScheduleHandler
	Users        *UserHandler
}

// Handler returns the HTTP handler of the admin port.
func (a *API) Handler() http.Handler {
	mux, forward := a.Probes.Handler(), a.newForwarder()
	meter := &routeCallReportHandler{program: a.Cluster.Settings.Program, view: a.Cluster.Cluster.View, forward: forward}
	mux.HandleFunc("GET /{$}", serveIndex)
	a.Console.mount(mux)
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) { writeJSON(w, http.StatusOK, a.Status(r.Context())) })
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("GET /members", jsonHandler(a.Cluster.listMembers))
	mux.HandleFunc("GET /candidates", jsonHandler(a.Cluster.listCandidates))
	mux.HandleFunc("GET /cluster", jsonHandler(a.Cluster.clusterStatus))
	mux.HandleFunc("GET /pulse", jsonHandler(a.LiveMap.ServeMap))
	mux.HandleFunc("GET /pulse/feed", a.LiveMap.ServeMapStream)
	mux.HandleFunc("GET /meter", jsonHandler(meter.serveReport))
	mux.HandleFunc("GET /catalogue", jsonHandler(a.Registry.readCatalogue))
	mux.HandleFunc("POST /registry/release", a.Auth.commandHandler("registry release", a.Registry.removeExpiredLeases))
	mux.HandleFunc("POST /drain", a.Auth.commandHandler("drain", jsonCommand(a.Drain.handleDrain)))
	mux.HandleFunc("POST /undrain", a.Auth.commandHandler("undrain", jsonCommand(a.Drain.handleUndrain)))
	mux.HandleFunc("POST "+admin.MovePath, a.Moves.coordinatorHandler(a.Auth, forward))
	mux.HandleFunc("POST /call", a.Calls.serve)
	mux.HandleFunc("POST /backup", a.Auth.commandHandler("backup", jsonCommand(a.Backup)))
	a.Users.mount(mux, a.Auth)
	a.Orgs.mount(mux, a.Auth)
	a.Erasures.mount(mux, a.Auth)
	a.Auth.mountConsoleSignIn(mux)
	a.mountForwardableRoutes(mux, forward)
	mux.HandleFunc("GET /nodes/{node}/{path...}", forward.serveHTTP)
	mux.HandleFunc("POST /nodes/{node}/{path...}", forward.serveHTTP)
	return rejectNonLocalRequests(rewriteProgramNameInResponses(a.Auth.program, a.Cluster.Settings.Program.ExplainFlags, mux))
}

// mountForwardableRoutes adds the routes that other nodes may forward to this node. A client reaches these routes through any node, under
// /nodes/NODE/, with the usual authentication. Requests for all other routes cannot be forwarded.
func (a *API) mountForwardableRoutes(mux *http.ServeMux, forward *requestForwarder) {
	mux.HandleFunc("GET /requests", jsonHandler(func(r *http.Request) (any, error) { return a.Requests.listRequests(r, forward, a.Events) }))
	mux.HandleFunc("GET "+tracePartPath, jsonHandler(a.Requests.servePart))
	mux.HandleFunc("GET "+samplesPath, a.Gateway.serveRequestSamples)
	mux.HandleFunc("GET /routes", jsonHandler(a.Gateway.listRoutes))
	mux.HandleFunc("GET /routes/match", jsonHandler(a.Gateway.matchRoute))
	mux.HandleFunc("POST /routes/reload", a.Auth.commandHandler("routes reload", a.Gateway.handleReload))
	mux.HandleFunc("POST "+testRequestPath, a.Auth.redactedCommandHandler(redactTestRequest, "try", jsonCommand(a.Gateway.sendTestRequest)))
	mux.HandleFunc("GET /canary", jsonHandler(a.Canary.listCanaries))
	mux.HandleFunc("POST /canary/retry", a.Auth.commandHandler("canary retry", jsonCommand(a.Canary.retryCanaryVersion)))
	mux.HandleFunc("GET /log-level", jsonHandler(a.LogLevel.showLevel))
	mux.HandleFunc("POST /log-level", a.Auth.commandHandler("log-level", jsonCommand(a.LogLevel.changeLevel)))
	mux.HandleFunc("POST /restart", a.Auth.commandHandler("restart", jsonCommand(a.Restart.restart)))
	mux.HandleFunc("GET /program", jsonHandler(a.Program.describe))
	mux.HandleFunc("GET /schedules", jsonHandler(a.Schedules.listSchedules))
	mux.HandleFunc("POST /schedules/run", a.Auth.commandHandler("schedules run", jsonCommand(a.Schedules.runSchedule)))
	a.Flows.mount(mux, a.Auth)
	mux.HandleFunc("GET /events", jsonHandler(a.Events.listLocalEvents))
	mux.HandleFunc("GET /events/cluster", jsonHandler(a.Events.listClusterEvents))
	mux.HandleFunc("GET /events/backlog", jsonHandler(a.Events.listBacklog))
	mux.HandleFunc("GET /events/due", jsonHandler(a.Events.listTimers))
	mux.HandleFunc("GET /events/{id}", jsonHandler(a.Events.showEvent))
	mux.HandleFunc("GET /events/tail", jsonHandler(a.EventTail.tailEvents))
	mux.HandleFunc("POST /events/due", a.Auth.commandHandler("events due", filterCommand(a.EventChanges.fireOrCancelTimer)))
	mux.HandleFunc("POST /events/retry", a.Auth.commandHandler("events retry", a.EventChanges.retryDeliveries))
	mux.HandleFunc("POST /events/replay", a.Auth.commandHandler("events replay", a.EventChanges.replayEvents))
	mux.HandleFunc("POST /events/drop", a.Auth.commandHandler("events drop", a.EventChanges.dropDeliveries))
	mux.HandleFunc("POST /events/cancel", a.Auth.commandHandler("events cancel", a.EventChanges.cancelJob))
	a.Moves.mount(mux, a.Auth)
}

// RegisterPeerMethods registers the handlers for admin calls from other nodes. They become reachable once the dispatcher serves
// admin.NodeContract.
func (a *API) RegisterPeerMethods(calls *dispatch.Dispatcher) error {
	forward := a.newForwarder()
	return calls.Register(admin.NodeContract,
		rpc.Handle(admin.MethodStatus, func(ctx context.Context, _ admin.StatusRequest) (admin.NodeStatus, error) { return a.Status(ctx), nil }),
		rpc.Handle(admin.MethodCounters, func(context.Context, admin.CountersRequest) (admin.NodeCounters, error) { return a.Counters(), nil }),
		rpc.Handle(admin.MethodEvents, a.Events.readLocalEvents),
		rpc.Handle(admin.MethodForwardRead, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return forward.serveLocally(ctx, r, false)
		}),
		rpc.Handle(admin.MethodForwardCommand, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return forward.serveLocally(ctx, r, true)
		}),
		rpc.Handle(admin.MethodMoveQuery, a.Moves.Source.ReportMoveOutcome),
		rpc.Handle(admin.MethodMoveMessage, func(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
			return a.Moves.Target.ReceiveMessage(ctx, dispatch.PeerOf(ctx), m)
		}),
		rpc.Handle(admin.MethodDrain, func(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
			reply, err := a.Drain.drain(ctx, r)
			reply.Calls = max(reply.Calls-1, 0) // do not count this call itself
			return reply, err
		}),
		rpc.Handle(admin.MethodUndrain, a.Drain.undrain))
}

// serveIndex serves GET /. It redirects a browser to the console, and lists the main paths for any other client.
func serveIndex(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Redirect(w, r, admin.ConsolePath, http.StatusFound)
		return
	}
	writeJSON(w, http.StatusOK, []string{
		"/console/", "/status", "/members", "/candidates", "/cluster", "/pulse", "/requests", "/meter", "/routes", "/canary", "/catalogue", "/events", "/schedules",
		"/flows", "/program", "/log-level", "/livez", "/readyz", "/metrics", "/debug/pprof/",
	})
}

var errNotReady = status.New(status.Unavailable, "node_not_ready", "the node is starting or stopping")

// errNoSuchModule returns the error for a route that needs a module which the program lacks.
func errNoSuchModule(module string) error {
	return status.New(status.NotFound, "no_such_module", "this program has no module %s", module)
}
