package adminapi

import (
	"context"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/work/flow"
	"holon/modules/storage/steps"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// FlowHandler lists, shows and changes the runs of a node's flows.
type FlowHandler struct {
	// FlowAdmin is a function, because modules start, stop and move.
	FlowAdmin func() flow.Admin
	Auth      *Auth
}

func (h *FlowHandler) mount(mux *http.ServeMux, auth *Auth) {
	mux.HandleFunc("GET /flows", jsonHandler(h.listRuns))
	mux.HandleFunc("GET /flows/run", jsonHandler(h.showRun))
	for _, verb := range []string{"cancel", "resume", "park", "drop", "restart"} {
		mux.HandleFunc("POST /flows/"+verb, auth.commandHandler("flows "+verb, h.changeRuns(verb)))
	}
	for _, verb := range []string{"cancel", "resume"} {
		mux.HandleFunc("POST /flows/"+verb+admin.FlowForceSuffix, auth.commandHandler("flows "+verb+" --force", h.changeRuns(verb+" --force")))
	}
}

func (h *FlowHandler) listRuns(r *http.Request) (any, error) {
	var flow, key, tenant, only string
	limit, err := admin.ParseListQuery(r.URL.Query(), map[string]*string{"flow": &flow, "key": &key, "tenant": &tenant, "status": &only})
	if err != nil {
		return nil, err
	}
	runs, err := h.FlowAdmin().List(r.Context(), flow, string(tenancy.PatternOf(key, tenant)), steps.Status(only), limit+1)
	return admin.FlowRunList{Items: runs[:min(len(runs), limit)], HasMore: len(runs) > limit}, err
}

func (h *FlowHandler) showRun(r *http.Request) (any, error) {
	var flow, key, tenant, noTenant string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"flow": &flow, "key": &key, "tenant": &tenant, "no_tenant": &noTenant}); err != nil {
		return nil, err
	}
	if noTenant != "" && noTenant != "true" {
		return nil, status.New(status.Invalid, "", "no_tenant must be true or left out, not %.64q", noTenant)
	}
	stored, err := h.storedKey(r.Context(), flow, key, admin.Owner{Tenant: tenant, NoTenant: noTenant != ""})
	if err != nil {
		return nil, err
	}
	state, values, err := h.FlowAdmin().Show(r.Context(), flow, stored)
	if err != nil {
		return nil, err
	}
	run := admin.FlowRun{State: state, ValuesWithheld: h.Auth.reasonToHidePayloads(r)}
	if run.ValuesWithheld != "" {
		return run, nil
	}
	var shown flowValueList
	shown.add(0, "input", state.Flow, values.Input)
	shown.add(0, "result", state.Flow, values.Result)
	for i, step := range slices.Backward(values.Steps) { // if not all values fit, the latest steps matter most
		shown.add(i+1, "arguments", state.Steps[i].Name, step.Args)
		shown.add(i+1, "result", state.Steps[i].Name, step.Result)
	}
	slices.SortStableFunc(shown.values, func(a, b admin.FlowValue) int { return a.Step - b.Step })
	run.Values = shown.values
	return run, nil
}

func (h *FlowHandler) changeRuns(verb string) commandFunc {
	return filterCommand(func(ctx context.Context, req admin.FlowChangeRequest) (any, error) {
		if err := validateFlowChange(verb, req); err != nil {
			return nil, err
		}
		changed, err := h.applyChange(ctx, verb, req)
		if err != nil && changed > 0 { // the audit log records only commands that succeed
			return admin.FlowChangeReply{Changed: changed, Error: err.Error()}, nil
		} else if err != nil && status.From(err).Name() == "flow_not_found" {
			err = status.From(err).With(status.DetailHint, "check the name, or choose a node of its module with --node, on that node's machine")
		}
		return admin.FlowChangeReply{Changed: changed}, err
	})
}

func (h *FlowHandler) applyChange(ctx context.Context, verb string, req admin.FlowChangeRequest) (changed int, err error) {
	if req.All {
		return h.FlowAdmin().ChangeParked(ctx, verb, req.Flow, req.Tenant)
	}
	stored, err := h.storedKey(ctx, req.Flow, req.Key, req.Owner)
	if err != nil {
		return 0, err
	}
	return h.FlowAdmin().Change(ctx, verb, req.Flow, stored)
}

// storedKey returns the stored key of the run that an operator has named.
func (h *FlowHandler) storedKey(ctx context.Context, flow, key string, owner admin.Owner) (string, error) {
	return resolveKey("run", tenancy.AsListed(key), owner, func(pattern tenancy.Pattern, limit int) ([]string, error) {
		return h.FlowAdmin().StoredKeys(ctx, flow, pattern, limit)
	})
}

func validateFlowChange(verb string, req admin.FlowChangeRequest) error {
	hasKey := req.Key != ""
	switch {
	case (verb == "restart" || verb == "park") && (req.All || !hasKey):
		return status.New(status.Invalid, "", `%s takes the "key" of one run, and not "all"`, verb)
	case req.All == hasKey:
		return status.New(status.Invalid, "", `give either the "key" of a run, or "all": true for all parked runs of the flow`)
	case req.All && req.NoTenant:
		return status.New(status.Invalid, "", `"no_tenant" takes the "key" of one run, and not "all"`)
	}
	return nil
}
