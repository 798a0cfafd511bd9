package storage

import (
	"context"
	"hash/maphash"
	"time"
)

const (
	// maxTurnWait limits the wait for a turn, because the statement ahead may be waiting for the lock of another row.
	maxTurnWait = time.Second
	// attemptsPerTurn is how often a statement is tried in its turn. It still competes with first attempts, and with other nodes.
	attemptsPerTurn = 8
)

// retryTurns lets single statements with the same SQL retry one at a time. Above READ COMMITTED, each commit of a busy row aborts all
// statements that wait for the row. If they retried at once, they would abort each other again.
type retryTurns struct {
	seed  maphash.Seed
	turns [64]chan struct{}
}

func newRetryTurns() *retryTurns {
	t := &retryTurns{seed: maphash.MakeSeed()}
	for i := range t.turns {
		t.turns[i] = make(chan struct{}, 1)
	}
	return t
}

// retry waits for the statement's turn, and then calls attempt until that has no conflict. It returns conflict if it gets no turn.
func (t *retryTurns) retry(ctx context.Context, statement string, conflict error, attempt func() error) error {
	turn := t.turns[maphash.String(t.seed, statement)%uint64(len(t.turns))]
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-time.After(maxTurnWait):
		return conflict
	case <-ctx.Done():
		return conflict
	}
	err := conflict
	for i := 0; i < attemptsPerTurn && isRetryableConflict(err); i++ {
		err = attempt()
	}
	return err
}
