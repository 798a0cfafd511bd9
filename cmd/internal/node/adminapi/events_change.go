package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/events"
	"holon/transport/status"
)

// EventChangeHandler retries, drops and replays deliveries, and fires or cancels timers.
type EventChangeHandler struct {
	// Office is called for each request, because its result changes when a module restarts.
	Office func() *events.Admin
	Log    *slog.Logger
}

func (d *EventChangeHandler) retry(ctx context.Context, body []byte) (any, error) {
	return d.change(ctx, "retry", body, d.Office().Retry)
}

func (d *EventChangeHandler) drop(ctx context.Context, body []byte) (any, error) {
	return d.change(ctx, "drop", body, d.Office().Drop)
}

func (d *EventChangeHandler) change(
	ctx context.Context, what string, body []byte, do func(context.Context, events.Filter) (int, error),
) (any, error) {
	o, f, err := readOrder(body)
	if err != nil {
		return nil, err
	}
	if !o.HasFilter() && !o.All {
		return nil, errEverything(what)
	}
	n, err := do(ctx, f)
	if err == nil && n == 0 && f.ID != "" {
		_, _, err = d.Office().Event(ctx, f.ID) // nothing to do is an answer, an event that does not exist is a mistake
	}
	if err != nil {
		return nil, err
	}
	d.Log.Info("deliveries changed by an operator", "what", what, "filter", o.Query().Encode(), "deliveries", n)
	return admin.EventChangeReply{Count: n}, nil
}

func (d *EventChangeHandler) replay(ctx context.Context, body []byte) (any, error) {
	o, f, err := readOrder(body)
	if err != nil {
		return nil, err
	}
	if o.State != "" {
		return nil, status.New(status.Invalid, "", "a replay has no filter for the state: events have none")
	}
	narrowed := o.Selection
	narrowed.Subscriber = ""
	if o.Subscriber != "" && !narrowed.HasFilter() && !o.All {
		return nil, errEverything("replay")
	}
	n, id, err := d.Office().Replay(ctx, f)
	if err != nil {
		return nil, err
	}
	d.Log.Info("deliveries changed by an operator", "what", "replay", "filter", o.Query().Encode(), "deliveries", n, "replay", id)
	return admin.EventChangeReply{Count: n, Replay: id}, nil
}

// readOrder refuses what it does not know: a filter that is misspelt would take everything.
func readOrder(body []byte) (o admin.EventChangeRequest, f events.Filter, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err = d.Decode(&o); err == nil {
		if _, after := d.Token(); !errors.Is(after, io.EOF) {
			err = errors.New("there is text after the object")
		}
	}
	if err != nil {
		return o, f, status.New(status.Malformed, "", "the body is not a valid JSON filter: %v", err)
	}
	f, err = o.Filter(time.Now())
	return o, f, err
}

// errEverything refuses an order without any filter.
func errEverything(what string) error {
	return status.New(status.Invalid, "filter_missing", "a %s of everything needs \"all\": true", what)
}

// hasten is the verb that has one of them announced at once, or never.
func (d *EventChangeHandler) hasten(ctx context.Context, o admin.TimerRequest) (any, error) {
	due := time.Now().UTC()
	if o.Cancel {
		due = time.Time{}
	}
	if err := d.Office().MoveTimer(ctx, o.Topic, o.Key, due); err != nil {
		return nil, err
	}
	return admin.Timer{Topic: o.Topic, Key: o.Key, Due: due}, nil
}
