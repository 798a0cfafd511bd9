package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"path"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/storage/steps"
	"holon/transport/status"
)

// FlowHandler lists, shows and changes the runs of a node's flows.
type FlowHandler struct {
	// FlowAdmin is a function, because modules start, stop and move.
	FlowAdmin func() modules.FlowAdmin
	Auth      *Auth
}

func (h *FlowHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("GET /flows", jsonHandler(h.listRuns))
	mux.HandleFunc("GET /flows/run", jsonHandler(h.showRun))
	for _, verb := range []string{"cancel", "resume", "drop", "restart"} {
		mux.HandleFunc("POST /flows/"+verb, auth.commandHandler("flows "+verb, h.changeRuns(verb, false)))
		mux.HandleFunc("POST /flows/"+verb+admin.FlowForceSuffix, auth.commandHandler("flows "+verb+" --force", h.changeRuns(verb, true)))
	}
}

func (h *FlowHandler) listRuns(r *http.Request) (any, error) {
	var flow, key, only string
	limit, err := admin.ParseListQuery(r.URL.Query(), map[string]*string{"flow": &flow, "key": &key, "status": &only})
	if err != nil {
		return nil, err
	}
	runs, err := h.FlowAdmin().List(r.Context(), flow, key, steps.Status(only), limit+1)
	return admin.FlowRunList{Items: runs[:min(len(runs), limit)], HasMore: len(runs) > limit}, err
}

func (h *FlowHandler) changeRuns(verb string, isForcedByPath bool) commandFunc {
	return jsonCommand(func(ctx context.Context, req admin.FlowChangeRequest) (any, error) {
		req.Force = req.Force || isForcedByPath
		if err := validateFlowChange(verb, req); err != nil {
			return nil, err
		}
		change := verb
		if req.Force {
			change += " --force"
		}
		changed, err := h.FlowAdmin().Change(ctx, change, req.Flow, req.Key)
		if err != nil && changed > 0 { // the audit log records only commands that succeed
			return admin.FlowChangeReply{Changed: changed, Error: err.Error()}, nil
		} else if err != nil && status.From(err).Name() == "flow_not_found" {
			err = status.From(err).With(status.DetailHint, "check the name, or choose a node of its module with --node, on that node's machine")
		}
		return admin.FlowChangeReply{Changed: changed}, err
	})
}

func validateFlowChange(verb string, req admin.FlowChangeRequest) error {
	hasKey := req.Key != ""
	switch {
	case verb == "restart" && (req.All || !hasKey):
		return status.New(status.Invalid, "", `restart takes the "key" of one run, and not "all"`)
	case req.All == hasKey:
		return status.New(status.Invalid, "", `give either the "key" of a run, or "all": true for all parked runs of the flow`)
	case req.Force && verb != "resume" && verb != "cancel":
		return status.New(status.Invalid, "", `only resume and cancel take "force"`)
	}
	return nil
}

// pathWithFlowForce returns the path under which to forward a request. It adds admin.FlowForceSuffix to a forced change of a flow's runs,
// so that a node of an older release refuses the change.
func pathWithFlowForce(requestPath string, body []byte) string {
	if path.Dir(requestPath) != "/flows" {
		return requestPath
	}
	var req admin.FlowChangeRequest
	if err := json.Unmarshal(body, &req); err != nil || !req.Force {
		return requestPath
	}
	return requestPath + admin.FlowForceSuffix
}
