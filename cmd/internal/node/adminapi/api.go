package adminapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/pprof"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
)

// API is the admin API of a node. Each handler holds only what its routes need.
type API struct {
	// Node is the node's name.
	Node    string
	Fellows admin.Peers
	Auth    *Auth
	Log     *slog.Logger

	Status func(context.Context) admin.NodeStatus
	Counts func() admin.NodeCounters
	Backup func(context.Context, admin.BackupRequest) (any, error)
	Pulse  *livemap.Monitor

	Probes    *ProbeHandler
	Console   *ConsoleHandler
	Calls     *CallHandler
	Canary    *CanaryHandler
	Cluster   *ClusterHandler
	Drain     *DrainHandler
	Events    *EventHandler
	Gateway   *GatewayHandler
	Level     *LevelHandler
	Moves     *MoveHandler
	Registry  *RegistryHandler
	Restart   *RestartHandler
	Schedules *ScheduleHandler
	Users     *UserHandler
}

// Handler is everything an operator reaches.
func (a *API) Handler() http.Handler {
	mux := a.Probes.Handler()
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
	mux.HandleFunc("GET /meter", told(a.readMeter))
	mux.HandleFunc("GET /catalogue", told(a.Registry.readCatalogue))
	mux.HandleFunc("POST /registry/release", a.Auth.verb("registry release", a.Registry.releaseVerb))
	mux.HandleFunc("GET /schedules", told(a.Schedules.listSchedules))
	mux.HandleFunc("POST /schedules/run", a.Auth.verb("schedules run", ordered(a.Schedules.runSchedule)))
	mux.HandleFunc("POST /drain", a.Auth.verb("drain", ordered(a.Drain.drainVerb)))
	mux.HandleFunc("POST /undrain", a.Auth.verb("undrain", ordered(a.Drain.undrainVerb)))
	mux.HandleFunc("POST "+admin.MovePath, a.serveMove)
	mux.HandleFunc("POST /call", a.Calls.serve)
	mux.HandleFunc("POST /backup", a.Auth.verb("backup", ordered(a.Backup)))
	mux.HandleFunc("POST /user/promote", a.Auth.verb("user promote", ordered(a.Users.promote)))
	mux.HandleFunc("POST /user/demote", a.Auth.verb("user demote", ordered(a.Users.demote)))
	mux.HandleFunc("POST /user/rotate-keys", a.Auth.verb("user rotate-keys", a.Users.rotateKeys))
	a.Users.mountAPIKeys(mux, a.Auth)
	mountAccounts(mux, a.Auth, a.Users.Accounts)
	mountMail(mux, a.Auth, a.Users.Mail)
	a.Auth.mountConsoleKeys(mux)
	a.mountDesks(mux)
	mux.HandleFunc("POST /try", a.Auth.verbSaying(triedOrder, "try", ordered(a.Gateway.try)))
	mux.HandleFunc("GET /nodes/{node}/{path...}", a.serveDesk)
	mux.HandleFunc("POST /nodes/{node}/{path...}", a.serveDesk)
	return localOnly(mux)
}
