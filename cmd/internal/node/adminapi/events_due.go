package adminapi

import (
	"context"
	"net/http"
	"time"

	"holon/cmd/internal/admin"
)

// due lists events that are to be announced at a time.
func (d *EventHandler) due(r *http.Request) (any, error) {
	var topic, key, limit string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"topic": &topic, "key": &key, "limit": &limit}); err != nil {
		return nil, err
	}
	n, err := admin.ParseIntParam("limit", limit, admin.DefaultRows, 1, admin.MaxRows)
	if err != nil {
		return nil, err
	}
	found, err := d.Office().Timers(r.Context(), topic, key, n)
	list := admin.TimerList{Items: make([]admin.Timer, len(found))}
	for i, t := range found {
		list.Items[i] = admin.Timer{Topic: t.Topic, Key: t.Key, Due: t.Due}
	}
	return list, err
}

// hasten is the verb that has one of them announced at once, or never.
func (d *EventHandler) hasten(ctx context.Context, o admin.TimerRequest) (any, error) {
	due := time.Now().UTC()
	if o.Cancel {
		due = time.Time{}
	}
	if err := d.Office().MoveTimer(ctx, o.Topic, o.Key, due); err != nil {
		return nil, err
	}
	return admin.Timer{Topic: o.Topic, Key: o.Key, Due: due}, nil
}
