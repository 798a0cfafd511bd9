package adminapi

import (
	"context"
	"net/http"

	"holon/cmd/internal/admin"
	"holon/modules/storage/schedule"
	"holon/transport/status"
)

// ScheduleHandler lists and runs the schedules of a node's modules.
type ScheduleHandler struct {
	Host interface {
		Schedules(context.Context) ([]schedule.State, error)
		RunSchedule(name string) bool
	}
}

func (h *ScheduleHandler) listSchedules(r *http.Request) (any, error) {
	all, err := h.Host.Schedules(r.Context())
	return admin.ScheduleList{Items: all}, err
}

// runSchedule is the verb.
func (h *ScheduleHandler) runSchedule(_ context.Context, o admin.RunScheduleRequest) (any, error) {
	if !h.Host.RunSchedule(o.Name) {
		return nil, status.New(status.NotFound, "schedule_not_found", "no module of this node has a schedule %q", o.Name).
			With(status.DetailHint, "holon schedules ls lists them")
	}
	return o, nil
}
