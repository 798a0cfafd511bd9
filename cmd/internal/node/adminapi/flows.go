package adminapi

import (
	"context"
	"net/http"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/storage/steps"
	"holon/transport/status"
)

// FlowHandler lists and changes the runs of a node's flows. It is a function, because modules start, stop and move.
type FlowHandler func() modules.FlowAdmin

func (h FlowHandler) listRuns(r *http.Request) (any, error) {
	var flow, key, only string
	limit, err := admin.ParseListQuery(r.URL.Query(), map[string]*string{"flow": &flow, "key": &key, "status": &only})
	if err != nil {
		return nil, err
	}
	runs, err := h().List(r.Context(), flow, key, steps.Status(only), limit+1)
	return admin.FlowRunList{Items: runs[:min(len(runs), limit)], HasMore: len(runs) > limit}, err
}

func (h FlowHandler) changeRuns(verb string) commandFunc {
	return jsonCommand(func(ctx context.Context, req admin.FlowChangeRequest) (any, error) {
		if req.All == (req.Key != "") {
			return nil, status.New(status.Invalid, "", `give either the "key" of a run, or "all": true for all parked runs of the flow`)
		}
		changed, err := h().Change(ctx, verb, req.Flow, req.Key)
		if err != nil && changed > 0 { // the audit log records only commands that succeed
			return admin.FlowChangeReply{Changed: changed, Error: err.Error()}, nil
		} else if err != nil && status.From(err).Name() == "flow_not_found" {
			err = status.From(err).With(status.DetailHint, "check the name, or choose a node of its module with --node, on that node's machine")
		}
		return admin.FlowChangeReply{Changed: changed}, err
	})
}
