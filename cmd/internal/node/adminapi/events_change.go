package adminapi

import (
	"context"
	"log/slog"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// EventChangeHandler serves the commands that retry or drop deliveries, cancel jobs, and replay events. It also fires or cancels timers,
// which are events stored for later publication.
type EventChangeHandler struct {
	// EventAdmin returns access to the node's stored events. Do not cache the result, because it changes when a module restarts.
	EventAdmin func() *delivery.Admin
	Log        *slog.Logger
}

func (h *EventChangeHandler) retryDeliveries(ctx context.Context, body []byte) (any, error) {
	return h.changeDeliveries(ctx, "retry", body, func(ctx context.Context, f model.Filter, accept []string) (int, error) {
		return h.EventAdmin().Retry(ctx, f, accept...)
	})
}

func (h *EventChangeHandler) cancelJob(ctx context.Context, body []byte) (any, error) {
	return h.changeDeliveries(ctx, "cancel", body, func(ctx context.Context, f model.Filter, _ []string) (int, error) {
		if f.ID == "" || f != (model.Filter{ID: f.ID, Subscriber: f.Subscriber}) {
			return 0, status.New(status.Invalid, "", "to cancel a job, give the id of its event, and no other filter than the subscriber")
		}
		return h.EventAdmin().Cancel(ctx, f.ID, f.Subscriber)
	})
}

func (h *EventChangeHandler) dropDeliveries(ctx context.Context, body []byte) (any, error) {
	return h.changeDeliveries(ctx, "drop", body, func(ctx context.Context, f model.Filter, _ []string) (int, error) {
		return h.EventAdmin().Drop(ctx, f)
	})
}

// changeDeliveries retries, drops or cancels the deliveries that the body selects. action names the operation in errors and in the log.
func (h *EventChangeHandler) changeDeliveries(
	ctx context.Context, action string, body []byte, do func(ctx context.Context, f model.Filter, accept []string) (int, error),
) (none admin.EventChangeReply, _ error) {
	req, f, err := parseEventChangeRequest(body)
	if err != nil {
		return none, err
	}
	if !req.HasFilter() && !req.All {
		return none, errFilterMissing(action)
	}
	n, err := do(ctx, f, req.Accept)
	if err == nil && n == 0 && f.ID != "" {
		_, _, err = h.EventAdmin().Event(ctx, f.ID) // an unknown event ID is an error, unlike an event with nothing to change
	}
	if err == nil || n > 0 {
		h.Log.Info("deliveries changed by an operator", "what", action, "filter", req.Query().Encode(), "accept", req.Accept, "deliveries", n)
	}
	return admin.EventChangeReply{Count: n}, err
}

func (h *EventChangeHandler) replayEvents(ctx context.Context, body []byte) (any, error) {
	req, f, err := parseEventChangeRequest(body)
	if err != nil {
		return nil, err
	}
	if req.State != "" {
		return nil, status.New(status.Invalid, "", "a replay has no filter for the state: only deliveries have a state, and a replay selects events")
	}
	withoutSubscriber := req.Selection
	withoutSubscriber.Subscriber = ""
	if req.Subscriber != "" && !withoutSubscriber.HasFilter() && !req.All {
		return nil, errFilterMissing("replay")
	}
	n, id, err := h.EventAdmin().Replay(ctx, f, req.Accept...)
	if err != nil {
		return nil, err
	}
	h.Log.Info("deliveries changed by an operator", "what", "replay", "filter", req.Query().Encode(), "accept", req.Accept, "deliveries", n, "replay", id)
	return admin.EventChangeReply{Count: n, Replay: id}, nil
}

// parseEventChangeRequest decodes the body of a retry, drop or replay.
func parseEventChangeRequest(body []byte) (req admin.EventChangeRequest, f model.Filter, err error) {
	if err := decodeFilter(body, &req); err != nil {
		return req, f, err
	}
	f, err = req.Filter(time.Now())
	return req, f, err
}

// errFilterMissing returns the error for a request that has neither a filter nor "all".
func errFilterMissing(action string) error {
	return status.New(status.Invalid, "filter_missing", "give a filter, or set \"all\": true to %s everything", action)
}

// fireOrCancelTimer publishes a timer's event now, or cancels the timer. It serves POST /events/due.
func (h *EventChangeHandler) fireOrCancelTimer(ctx context.Context, req admin.TimerRequest) (any, error) {
	due := time.Now().UTC()
	if req.Cancel {
		due = time.Time{}
	}
	stored, err := resolveKey("timer", req.Key, req.Owner, func(pattern tenancy.Pattern, limit int) (keys []string, err error) {
		timers, err := h.EventAdmin().Timers(ctx, req.Topic, string(pattern), limit)
		for _, t := range timers {
			keys = append(keys, t.Key)
		}
		return keys, err
	})
	if err != nil {
		return nil, err
	}
	if err := h.EventAdmin().MoveTimer(ctx, req.Topic, stored, due); err != nil {
		return nil, err
	}
	return admin.NewTimer(req.Topic, stored, due), nil
}
