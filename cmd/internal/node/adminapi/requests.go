package adminapi

import (
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/transport/status"
	"holon/transport/web"
)

// listRequests tells of the failed, the slow and the refused requests of the last minutes, newest first.
func (h *GatewayHandler) listRequests(r *http.Request) (any, error) {
	if h.Recorder == nil {
		return nil, status.New(status.NotFound, "", "this node runs no gateway, so it gets no requests")
	}
	var f web.Filter
	var limit string
	err := admin.ParseQuery(r.URL.Query(), map[string]*string{"kind": &f.Kind, "route": &f.Route, "trace_id": &f.TraceID, "limit": &limit})
	if err == nil && !slices.Contains([]string{"", web.Failed, web.Slow, web.Refused}, f.Kind) {
		err = status.New(status.Invalid, "", "kind is %s, %s or %s, not %.64q", web.Failed, web.Slow, web.Refused, f.Kind)
	}
	if err == nil {
		f.Limit, err = admin.ParseIntParam("limit", limit, admin.DefaultRows, 1, admin.MaxRows)
	}
	if err != nil {
		return nil, err
	}
	return admin.RequestList{Items: append([]web.Request{}, h.Recorder.List(f)...)}, nil
}
