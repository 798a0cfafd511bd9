package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// CallHandler calls the methods of modules for a program's own commands.
type CallHandler struct {
	Modules []modules.Module
	// Link is that of the caller "node".
	Link rpc.Link
	Auth *Auth
}

// maxCallBody has room for the largest request in base64.
const maxCallBody = admin.MaxCallBytes/3*4 + maxOrder

// serve writes the method and its outcome to the audit log, but not the request, which may hold a password.
func (h *CallHandler) serve(w http.ResponseWriter, r *http.Request) {
	by, ok := h.Auth.admit(w, r, "call")
	if !ok {
		return
	}
	if strings.HasPrefix(bearer(r), consoleKeyPrefix) { // it lies in a browser, and no page needs what a program's commands can do
		web.WriteProblem(w, r, status.New(status.PermissionDenied, "", "a console cannot call the methods of modules").
			With(status.DetailHint, "type the program's command in a terminal"))
		return
	}
	var in admin.CallRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCallBody)).Decode(&in); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not a call in JSON: %v", err))
		return
	}
	reply, err := h.call(r.Context(), in)
	failure, attrs := status.WithoutCause(err), []any{telemetry.AuditKey, "verb", "verb", "call", "order", brief([]byte(in.Method)), "by", by}
	if failure != nil {
		h.Auth.log.Info("operator's command failed", append(attrs, "code", failure.Name())...)
	} else {
		h.Auth.log.Info("operator's command done", attrs...)
	}
	writeJSON(w, http.StatusOK, admin.CallReply{Reply: reply, Error: failure})
}

// call looks only in the contracts of modules: the dispatcher also has the methods by which nodes command each other.
func (h *CallHandler) call(ctx context.Context, in admin.CallRequest) ([]byte, error) {
	for _, m := range h.Modules {
		if slices.ContainsFunc(m.Contract.Infos(), func(i contract.Info) bool { return i.Name == in.Method }) {
			h.bind(m.Client)
			h.bind(m.BaseClient)
			return h.Link.CallEncoded(ctx, in.Method, in.Request)
		}
	}
	return nil, status.New(status.Unimplemented, "no_such_method", "the node's program has no method %.64q", in.Method).
		With(status.DetailHint, "run the command with the same binary as the node")
}

// bind makes a client, so that the dispatcher knows the methods of a module that runs on another node.
func (h *CallHandler) bind(constructor any) {
	link := reflect.ValueOf(h.Link)
	if f := reflect.ValueOf(constructor); f.Kind() == reflect.Func && f.Type().NumIn() == 1 && f.Type().In(0) == link.Type() {
		f.Call([]reflect.Value{link})
	}
}
