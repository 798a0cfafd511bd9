package wake

import (
	"context"
	"time"
)

// MaxTogetherDelay is how much longer work may take because of [Together]. It usually takes less than QuickRound in all.
const (
	MaxTogetherDelay = time.Second
	QuickRound       = 250 * time.Millisecond
)

var firstTick = time.Now()

// NextTick returns the first tick after t. The ticks of an interval are the same for the whole process, so loops that wait for them wake
// together.
func NextTick(t time.Time, interval time.Duration) time.Time {
	return t.Add(interval - (t.Sub(firstTick)%interval+interval)%interval)
}

type togetherKey struct{}

// Together returns a context that says whether periodic work may be combined with that of other loops. A loop should allow this only at
// a tick, and only if its last round succeeded within QuickRound. Otherwise its trouble would delay the others in every round.
func Together(ctx context.Context, allowed bool) context.Context {
	return context.WithValue(ctx, togetherKey{}, allowed)
}

// IsTogether returns the value that was passed to [Together], or false.
func IsTogether(ctx context.Context) bool { return ctx.Value(togetherKey{}) == true }
