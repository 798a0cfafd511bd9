package jobs

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holon/transport/events/internal/model"
)

// A job can kill its process, by a panic in a goroutine or by using up the memory. Each job that was running then finds a crash counted in
// its claim. One crash is usually a kill or a lost machine, and changes nothing. After more crashes these jobs are suspects, which take
// turns, so that the next crash counts against one of them only.
const (
	// After crashesUntilTurns, a turn lasts for at most shortTurn, because long jobs would otherwise wait for days after two kills. After
	// one more crash, a turn lasts for the whole job.
	crashesUntilTurns, shortTurn = 2, time.Minute
	// A job is parked after crashesUntilParked if the node's last run has ended with a panic. Otherwise the cause may be kill -9, which a
	// job must survive at each of its steps. But a lack of memory looks the same, so killsUntilParked applies then.
	crashesUntilParked, killsUntilParked = 4, 10
)

// suspectTurn is a semaphore for one suspect. It is global, because all modules of a process die together.
var suspectTurn = make(chan struct{}, 1)

// awaitTurn waits until a job may run after a number of crashes, or returns why it must not. The caller must call endTurn in both cases.
func awaitTurn(ctx context.Context, crashes int, nodeHasCrashed bool) (endTurn func(), err error) {
	if crashes >= killsUntilParked || crashes >= crashesUntilParked && nodeHasCrashed {
		return func() {}, model.NewRefusedError(model.VerdictPermanent, fmt.Sprintf(
			"the process has died %d times in a row during this job: look in its output for a panic, or for a lack of memory", crashes))
	}
	if crashes < crashesUntilTurns {
		return func() {}, nil
	}
	select {
	case suspectTurn <- struct{}{}:
	case <-ctx.Done():
		return func() {}, context.Cause(ctx)
	}
	endTurn = sync.OnceFunc(func() { <-suspectTurn })
	if crashes == crashesUntilTurns {
		time.AfterFunc(shortTurn, endTurn)
	}
	return endTurn, nil
}
