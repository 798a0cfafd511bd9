package relay

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
)

// watchedState is what a standIn can learn from the log and from the subscriber.
type watchedState struct {
	model.PollStore
	model.Publisher
	open    []model.Delivery
	running []model.RunningJob
}

func (w *watchedState) Poll(context.Context, model.Poll) ([]model.Delivery, model.Revision, error) {
	return w.open, model.Revision{}, nil
}

func (w *watchedState) Ask(context.Context, string, model.ReconcileRequest) (model.ReconcileResponse, error) {
	return model.ReconcileResponse{Jobs: w.running}, nil
}

// TestStandsInOnlyWithoutAnotherExplanation lets standInDelay pass between two checks of a subscriber that runs two jobs at once.
func TestStandsInOnlyWithoutAnotherExplanation(t *testing.T) {
	t.Parallel()
	waiting := model.Delivery{ID: 1, EventID: "e1", Key: "a"}
	overdue := model.Delivery{ID: 1, EventID: "e1", Key: "a", Attempts: 1, Due: time.Now().Add(-time.Minute)}
	notDue := model.Delivery{ID: 1, EventID: "e1", Key: "a", Attempts: 1, Due: time.Now().Add(time.Hour)}
	sameKey, otherKey := model.Delivery{ID: 2, EventID: "e2", Key: "a"}, model.Delivery{ID: 3, EventID: "e3", Key: "b"}
	type deliveries = []model.Delivery
	for name, row := range map[string]struct {
		before, after      deliveries
		running            []model.RunningJob
		backsOff, standsIn bool
	}{
		"untouched":              {before: deliveries{waiting}, after: deliveries{waiting, otherKey}, standsIn: true},
		"overdue retry":          {before: deliveries{overdue}, after: deliveries{overdue}, standsIn: true},
		"a slot is free":         {before: deliveries{waiting}, after: deliveries{waiting}, running: []model.RunningJob{{Event: "x"}}, standsIn: true},
		"no slot is free":        {before: deliveries{waiting}, after: deliveries{waiting}, running: []model.RunningJob{{Event: "x"}, {Event: "y"}}},
		"the job runs":           {before: deliveries{waiting}, after: deliveries{waiting}, running: []model.RunningJob{{Event: "e1"}}},
		"the subscriber is down": {before: deliveries{waiting}, after: deliveries{waiting}, backsOff: true},
		"another has finished":   {before: deliveries{waiting, otherKey}, after: deliveries{waiting}},
		"an attempt has failed":  {before: deliveries{waiting}, after: deliveries{overdue}},
		"behind a later retry":   {before: deliveries{notDue, sameKey}, after: deliveries{notDue, sameKey}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state, jobs := &watchedState{open: row.before, running: row.running}, contract.Subscriber{Name: "invite.jobs", Concurrency: 2}
			s := standIn{subscriber: jobs.Name, queue: newQueue(), cfg: &Config{
				Subscribers: []contract.Subscriber{jobs}, Ports: &model.Ports{Poller: state}, Publisher: state, Log: slog.New(slog.DiscardHandler),
			}}
			if row.backsOff {
				s.queue.keys.defaultGroup.backoff.recordResult(time.Now(), errors.New("the disk is full"))
			}
			shards := []int64{0}
			require.Empty(t, s.claim(shards))
			s.check(t.Context())
			s.check(t.Context())
			require.Empty(t, s.claim(shards), "before the delay has passed")

			s.stalledSince = s.stalledSince.Add(-standInDelay)
			state.open = row.after
			s.check(t.Context())
			require.Equal(t, row.standsIn, len(s.claim(shards)) > 0)
		})
	}
}
