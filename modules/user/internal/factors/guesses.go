package factors

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	"holon/modules/user/internal/factors/db"
	"holon/transport/status"
)

// The limit on an account's wrong time-based codes. Only time lowers the count. If a sign-in cleared it, each sign-in of the owner would
// give an attacker new guesses.
const (
	// freeGuesses is how many wrong codes an account allows at once.
	freeGuesses = 5
	// firstWait follows the last free guess. Each further guess doubles the wait, up to guessLifetime.
	firstWait = time.Minute
	// guessLifetime is the time in which the count falls by one. In the long run, an attacker gets one guess in this time.
	guessLifetime = 6 * time.Hour
)

// countGuess counts a code as wrong before it is compared, so that parallel guesses cannot exceed the limit. It fails while the account
// has to wait.
func (s *Service) countGuess(ctx context.Context, accountID string) error {
	return s.signIns.Record(ctx, func(ctx context.Context) error {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return err
		}
		row, err := q.Guesses(ctx, accountID)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		now := s.now()
		if wait := time.UnixMicro(row.BlockedUntil).Sub(now); wait > 0 {
			return status.New(status.Exhausted, "too_many_attempts", "this account has had too many wrong codes").
				With(status.DetailHint, "try again later, or use a passkey or a recovery code").
				With(status.DetailRetryAfter, strconv.Itoa(divideUp(wait, time.Second)))
		}
		lifetime := max(time.UnixMicro(row.ExpiresAt).Sub(now), 0) + guessLifetime
		next := db.PutGuessesParams{AccountID: accountID, ExpiresAt: now.Add(lifetime).UnixMicro()}
		if count := divideUp(lifetime, guessLifetime); count >= freeGuesses {
			next.BlockedUntil = now.Add(waitAfter(count)).UnixMicro()
		}
		return q.PutGuesses(ctx, next)
	})
}

// refundGuess undoes countGuess for a code that was right.
func refundGuess(ctx context.Context, q *db.Queries, accountID string) error {
	return q.RefundGuess(ctx, db.RefundGuessParams{AccountID: accountID, Lifetime: guessLifetime.Microseconds()})
}

func waitAfter(count int) time.Duration {
	wait := firstWait
	for range count - freeGuesses {
		wait = min(2*wait, guessLifetime)
	}
	return wait
}

func divideUp(d, unit time.Duration) int { return int((d + unit - 1) / unit) }
