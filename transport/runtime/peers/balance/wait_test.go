package balance_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holon/transport/runtime/peers/balance"
)

func TestWaitEndsAtTheFirstReason(t *testing.T) {
	closed := make(chan struct{})
	close(closed)
	for name, c := range map[string]struct {
		deadline, retryAfter, want time.Duration
		changed, localChanged      chan struct{}
		err                        error
	}{
		"deadline has passed":   {changed: closed, err: balance.ErrWaitTimeout},
		"deadline":              {deadline: time.Second, want: time.Second},
		"deadline before retry": {deadline: time.Second, retryAfter: time.Hour, want: time.Second},
		"retry":                 {deadline: time.Second, retryAfter: time.Millisecond, want: time.Millisecond},
		"instances change":      {deadline: time.Second, changed: closed},
		"local module changes":  {deadline: time.Second, localChanged: closed},
		"context ends":          {deadline: time.Hour, want: time.Minute, err: context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			start := time.Now()
			err := balance.Wait(ctx, start.Add(c.deadline), c.retryAfter, c.changed, c.localChanged)
			if waited := time.Since(start); !errors.Is(err, c.err) || waited != c.want {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, waited, c.err, c.want)
			}
		})
	}
}
