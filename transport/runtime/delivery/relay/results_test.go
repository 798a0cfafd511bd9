package relay

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

func TestAChangingReasonIsRarelySaved(t *testing.T) {
	t.Parallel()
	m := &resultWriter{}
	r, d := &resultRecorder{queue: newQueue(), results: m}, &queuedDelivery{postponedAt: time.Now()}
	for port := range 3 {
		r.savePostponeReason(d, fmt.Errorf("port %d", port), false)
	}
	d.reasonSavedAt = d.reasonSavedAt.Add(-model.LogInterval)
	r.savePostponeReason(d, fmt.Errorf("port %d", 3), false)
	require.Len(t, m.pending, 2)
	require.Equal(t, []string{"port 0", "port 3"}, []string{m.pending[0].Reason, m.pending[1].Reason})
}

func TestAKeyThatIsBehindNamesSharedCommits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		events, warnings      int
		lag                   time.Duration
		replay                string
		shares, isJobOrOutlet bool
	}{
		"commits one at a time": {events: 1000, lag: minKeyLag, warnings: 1},
		"shares commits":        {events: 1000, lag: time.Hour, shares: true},
		"job or outlet":         {events: 1000, lag: time.Hour, isJobOrOutlet: true},
		"replay":                {events: 1000, lag: time.Hour, replay: "1"},
		"short burst":           {events: 1000, lag: minKeyLag - 1},
		"few events":            {events: minKeyBacklog - 1, lag: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // the clock stands still
				var log strings.Builder
				r := &resultRecorder{cfg: &Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, subscriber: "stock.sales", queue: newQueue()}
				keys := r.queue.keys
				for id := range c.events {
					keys.add(model.Delivery{ID: int64(id), Key: "book", Replay: c.replay})
				}
				for keys.size > 0 {
					head := keys.byKey["book"][0]
					successors := keys.successorsOf(head, maxSuccessors)
					if c.shares {
						keys.removeSuccessors(head, successors, len(successors))
					} else if !c.isJobOrOutlet {
						keys.removeSuccessors(head, successors, 0)
					}
					r.warnIfKeyIsBehind(head, &model.Event{Time: time.Now().Add(-c.lag)})
					keys.removeFinished(head)
				}
				require.Equal(t, c.warnings, strings.Count(log.String(), "modules.SharedCommits"))
				require.Equal(t, c.warnings, strings.Count(log.String(), "subscriber=stock.sales key=book queued=999"))
			})
		})
	}
}
