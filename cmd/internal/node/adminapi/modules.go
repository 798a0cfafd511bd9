package adminapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/cmd/internal/node/telemetry"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
	"holon/transport/web"
)

// RestartHandler restarts modules of a running node, one at a time. It works only between Start and Stop.
type RestartHandler struct {
	// Node is the node's name.
	Node string
	Host interface {
		CanRestart(module string) error
		StopModules(ctx context.Context, names ...string) error
	}
	Control *lifecycle.ModuleControl
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	// HoldBackups prevents backups from starting until release is called. ok is false if a backup is running.
	HoldBackups func() (release func(), ok bool)
	Log         *slog.Logger

	// restartMu is held during a restart.
	restartMu sync.Mutex
	// lifetime is the context in which modules are restarted. It ends when the node stops. The HTTP request's context is not used,
	// because a client that disconnects could then leave a module stopped.
	lifetime context.Context
	cancel   context.CancelFunc
}

// Start enables the handler, so that it accepts requests to restart a module.
func (h *RestartHandler) Start(ctx context.Context) error {
	h.restartMu.Lock()
	defer h.restartMu.Unlock()
	h.lifetime, h.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return nil
}

// Stop cancels a running restart, and waits for it to return.
func (h *RestartHandler) Stop(context.Context) error {
	h.cancel()
	h.restartMu.Lock()
	defer h.restartMu.Unlock()
	return nil
}

func (h *RestartHandler) restart(_ context.Context, req admin.RestartRequest) (any, error) {
	if err := h.Host.CanRestart(req.Module); err != nil {
		return nil, err
	}
	if !h.restartMu.TryLock() {
		return nil, status.New(status.Conflict, "node_busy", "node %s is restarting a module: try again when that has ended", h.Node)
	}
	defer h.restartMu.Unlock()
	unreserve, err := h.Control.Reserve(req.Module, "restarting")
	if err != nil {
		return nil, err
	}
	defer unreserve()
	notReady := status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping", h.Node)
	if !h.Ready() {
		return nil, notReady
	}
	release, ok := h.HoldBackups()
	if !ok {
		return nil, status.New(status.Conflict, "node_busy", "node %s is taking a backup: try again when that has ended", h.Node)
	}
	defer release()

	began, reply := time.Now(), admin.RestartReply{Node: h.Node, Module: req.Module}
	if err := h.Host.StopModules(context.WithoutCancel(h.lifetime), req.Module); err != nil {
		h.Log.Warn("a module did not stop cleanly", "module", req.Module, "err", err)
		reply.StopError = err.Error()
	}
	switch err := h.Control.Start(h.lifetime, req.Module); {
	case h.lifetime.Err() != nil:
		return nil, notReady
	case err != nil:
		h.Log.Error("a module did not start again, and stays stopped", "module", req.Module, "err", err)
		return nil, status.New(status.Unavailable, "module_stopped", "module %s did not start again, and stays stopped: %v", req.Module, err).
			With(status.DetailHint, "mend the cause, then: holon restart "+req.Module+" "+h.Node)
	}
	reply.TookMS = float64(time.Since(began).Microseconds()) / 1000
	return reply, nil
}

// ScheduleHandler lists and runs the schedules of a node's modules.
type ScheduleHandler struct {
	Host interface {
		Schedules(context.Context) ([]scheduler.State, error)
		RunSchedule(name string) bool
	}
}

func (h *ScheduleHandler) listSchedules(r *http.Request) (any, error) {
	all, err := h.Host.Schedules(r.Context())
	return admin.ScheduleList{Items: all}, err
}

// runSchedule runs a schedule now. It serves POST /schedules/run.
func (h *ScheduleHandler) runSchedule(_ context.Context, req admin.RunScheduleRequest) (any, error) {
	if !h.Host.RunSchedule(req.Name) {
		return nil, status.New(status.NotFound, "schedule_not_found", "no module of this node has a schedule %q", req.Name).
			With(status.DetailHint, "holon schedules ls lists them")
	}
	return req, nil
}

// ModuleCallHandler serves POST /call. Custom CLI commands use that route to call the methods of modules on a running node.
type ModuleCallHandler struct {
	Modules []kernel.Module
	// Link sends the calls to modules, which see "node" as the name of their caller.
	Link rpc.Link
	Auth *Auth
}

// maxCallBodyBytes limits the body of POST /call. It allows for the largest request in base64.
const maxCallBodyBytes = admin.MaxCallBytes/3*4 + maxBodyBytes

// serve handles one call. The audit log gets the method and the outcome, but not the request, which may hold a password.
func (h *ModuleCallHandler) serve(w http.ResponseWriter, r *http.Request) {
	requester, ok := h.Auth.authenticate(r)
	if !ok {
		web.WriteProblem(w, r, h.Auth.refuseCommand(r, "call", requester))
		return
	}
	if hasConsoleKey(r) { // a key in a browser is more exposed than the token, and the console needs no calls
		web.WriteProblem(w, r, status.New(status.PermissionDenied, "", "a console cannot call the methods of modules").
			With(status.DetailHint, "run the program's command in a terminal"))
		return
	}
	var in admin.CallRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCallBodyBytes)).Decode(&in); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not a call in JSON: %v", err))
		return
	}
	reply, err := h.call(r.Context(), in)
	failure, attrs := status.From(err).WithoutCause(), []any{telemetry.AuditKey, "verb", "verb", "call", "order", truncateForLog([]byte(in.Method)), "by", requester}
	if failure != nil {
		h.Auth.log.Info("operator's command failed", append(attrs, "code", failure.Name())...)
	} else {
		h.Auth.log.Info("operator's command done", attrs...)
	}
	writeJSON(w, http.StatusOK, admin.CallReply{Reply: reply, Error: failure})
}

// call calls a module's method by name. It refuses methods outside the modules' contracts, so that the internal methods between nodes
// cannot be reached this way.
func (h *ModuleCallHandler) call(ctx context.Context, in admin.CallRequest) ([]byte, error) {
	for _, m := range h.Modules {
		if slices.ContainsFunc(m.Contract.Infos(), func(i contract.Info) bool { return i.Name == in.Method }) {
			h.registerMethods(m.Client)
			values, _ := callctx.CutActor(in.Values)
			return h.Link.CallEncoded(callctx.WithValuesAndActor(ctx, values, callctx.Actor{Subject: contract.Operator}), in.Method, in.Request)
		}
	}
	return nil, status.New(status.Unimplemented, "no_such_method", "the node's program has no method %.64q", in.Method).
		With(status.DetailHint, "run the command with the same binary as the node")
}

// registerMethods makes a module's methods callable even if the module runs on another node. It calls the constructor of the module's
// client, which registers the methods as a side effect. The client itself is discarded.
func (h *ModuleCallHandler) registerMethods(newClient any) {
	link := reflect.ValueOf(h.Link)
	if f := reflect.ValueOf(newClient); f.Kind() == reflect.Func && f.Type().NumIn() == 1 && f.Type().In(0) == link.Type() {
		f.Call([]reflect.Value{link})
	}
}
