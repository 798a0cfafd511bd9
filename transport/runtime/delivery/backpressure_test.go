package delivery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

func TestBackpressure(t *testing.T) {
	t.Parallel()
	now := time.Now()
	count := func(open int, lag time.Duration) model.Backlog {
		return model.Backlog{Subscriber: "shop.sums", Open: open, Oldest: now.Add(-lag)}
	}
	changed := func(b model.Backlog, change func(*model.Backlog)) model.Backlog {
		change(&b)
		return b
	}
	const lag, perEvent = targetLag + 40*time.Millisecond, 3 * time.Millisecond
	earlier, behind := count(100, time.Hour), count(200, lag)
	for name, c := range map[string]struct {
		next model.Backlog
		want time.Duration
	}{
		"falls behind":     {behind, 40 * time.Millisecond},
		"falls far behind": {count(2000, time.Minute), maxWriteDelay},
		"keeps up":         {count(200, targetLag), 0},
		"catches up":       {count(99, time.Minute), 0},
		"is away or fails": {count(200, time.Hour), 0},
		"parks its events": {changed(behind, func(b *model.Backlog) { b.Parked++ }), 0},
		"retries an event": {changed(behind, func(b *model.Backlog) { b.Retrying = 1 }), 0},
		"postpones a few":  {count(101, time.Minute), 0},
		"gets a replay":    {changed(behind, func(b *model.Backlog) { b.Replays = 100 }), 0},
		"has nothing":      {model.Backlog{Subscriber: "shop.sums"}, 0},
	} {
		p := backpressure{subscribers: []string{"shop.sums"}}
		require.Zero(t, p.update([]model.Backlog{earlier}, perEvent, now))
		require.Equal(t, c.want, p.update([]model.Backlog{c.next}, perEvent, now), "a subscriber that %s", name)
	}

	p := backpressure{previous: []model.Backlog{earlier}}
	require.Zero(t, p.update([]model.Backlog{behind}, perEvent, now), "an outlet, or a subscriber with long work")

	p = backpressure{subscribers: []string{"shop.sums"}, previous: []model.Backlog{earlier}}
	delay := p.update([]model.Backlog{behind}, perEvent, now)
	for counts := 0; delay > 0; counts++ {
		next := p.update([]model.Backlog{behind}, perEvent, now)
		require.Less(t, next, delay, "the delay fades when the subscriber goes away")
		require.Less(t, counts, 12)
		delay = next
	}
}
