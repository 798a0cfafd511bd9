package jobs

import (
	"context"
	"sync"
	"time"
)

// shortTurn limits the first turn of a suspect.
const shortTurn = time.Minute

// suspectTurn is a semaphore for one job that is suspected of killing its process. It is global, because all modules of a process die
// together.
var suspectTurn = make(chan struct{}, 1)

// takeTurn waits until no other suspect has its turn. endTurn may be called more than once.
func takeTurn(ctx context.Context) (endTurn func(), err error) {
	select {
	case suspectTurn <- struct{}{}:
		return sync.OnceFunc(func() { <-suspectTurn }), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
