package continuous

import (
	"bytes"
	"context"
	"slices"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
)

// upkeep is what a Writer does at the target beside its streams.
type upkeep struct{ *Writer }

// await waits for news, for a while at most. It reports false when ctx has ended.
func (w *Writer) await(ctx context.Context, news <-chan struct{}, atMost time.Duration) bool {
	timer := time.NewTimer(atMost)
	defer timer.Stop()
	select {
	case <-news:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// announce tells the target of moves.
func (u upkeep) announce(ctx context.Context) {
	told := map[archive.ID][]byte{}
	for {
		news := u.news.Next()
		err := u.faults.retry(ctx, taskMarks, func(ctx context.Context) error {
			if u.Replaced() {
				return finalError{errReplaced}
			}
			if err := u.history.writeMarks(ctx); err != nil {
				return err
			}
			records := u.Moves().Records
			for _, id := range u.history.noted() {
				if id.Node() != u.Node || len(records) == 0 || bytes.Equal(told[id], records) {
					continue
				}
				if err := u.history.recordMoves(ctx, id, records, u.Topology); err != nil {
					return err
				}
				told[id] = records
			}
			return nil
		})
		if err != nil {
			return
		}
		if u.faults.report(taskMarks, nil); !u.await(ctx, news, u.limits.look) {
			return
		}
	}
}

// expire applies backup.keep, from time to time and after each new generation. Before that it finds out what the target has
// from earlier runs, if the lag depends on it.
func (u upkeep) expire(ctx context.Context, lookBack bool) {
	if lookBack && u.faults.retry(ctx, taskRetention, u.lookBack) != nil {
		return
	}
	var noted []archive.ID
	for due := time.Now(); ; {
		news, now := u.news.Next(), u.history.noted()
		if slices.Sort(now); (!slices.Equal(noted, now) || time.Now().After(due)) && !u.Replaced() {
			cutoff := time.Now().Add(-u.Keep)
			if u.ClockJumped() {
				cutoff = time.Time{}
			}
			err := u.history.expire(ctx, cutoff)
			if ctx.Err() != nil {
				return
			}
			if noted, due = now, time.Now().Add(u.limits.expire); err != nil {
				due = time.Now().Add(u.limits.check)
			}
			u.faults.report(taskRetention, err)
		}
		if !u.await(ctx, news, u.limits.look) {
			return
		}
	}
}

func (u upkeep) lookBack(ctx context.Context) error {
	saved, err := u.history.saved(ctx)
	u.mu.Lock()
	defer u.mu.Unlock()
	for module, at := range saved {
		if _, known := u.saved[module]; !known && u.stores[module] != nil && at.Before(u.made) { // else the clock was set back
			u.saved[module] = at
		}
	}
	return err
}
