package httpapi

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/status"
)

// fakeAccess is an access check whose result the test sets.
type fakeAccess struct {
	mu     sync.Mutex
	result error
	checks int
	ended  []error
}

func (b *fakeAccess) check(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checks++
	return b.result
}

func (b *fakeAccess) onDenied(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = append(b.ended, err)
}

// after lets the check return result for the duration d. It returns the number of checks so far, and the errors passed to onDenied.
func (b *fakeAccess) after(d time.Duration, result error) (int, []error) {
	b.mu.Lock()
	b.result = result
	b.mu.Unlock()
	<-time.After(d)
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.checks, b.ended
}

func TestRecheckAccessEndsARequestAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b fakeAccess
		defer RecheckAccess(t.Context(), b.check, b.onDenied)()
		b.after(maxUncheckedTime-recheckInterval, context.DeadlineExceeded)
		b.after(recheckInterval, nil)
		_, ended := b.after(maxUncheckedTime-recheckInterval, context.DeadlineExceeded)
		require.Empty(t, ended, "a success starts the time anew")
		_, ended = b.after(time.Hour, context.DeadlineExceeded)
		require.Len(t, ended, 1)
		require.Equal(t, status.Unavailable, status.CodeOf(ended[0]))
	})
}

func TestRecheckAccessWaitsForASlowCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b fakeAccess
		defer RecheckAccess(t.Context(), func(ctx context.Context) error {
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
			return ctx.Err()
		}, b.onDenied)()
		_, ended := b.after(2*maxUncheckedTime, nil)
		require.Empty(t, ended)
	})
}

// TestRecheckAccess checks that a request continues while access is granted or briefly cannot be verified, and that no check runs
// after stop.
func TestRecheckAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b fakeAccess
		RecheckAccess(t.Context(), b.check, b.onDenied)()
		checks, _ := b.after(time.Minute, nil)
		require.Zero(t, checks, "most requests end before")

		stop := RecheckAccess(t.Context(), b.check, b.onDenied)
		for i, answer := range []error{nil, status.New(status.Unavailable, "", "away"), context.DeadlineExceeded, nil} {
			checks, ended := b.after(2*recheckInterval, answer)
			require.Equal(t, 2*i+2, checks)
			require.Empty(t, ended)
		}
		revoked := status.New(status.Unauthenticated, "", "revoked")
		checks, ended := b.after(time.Minute, revoked)
		require.Equal(t, 9, checks)
		require.Equal(t, []error{revoked}, ended)
		stop()
		stop()

		asking := make(chan struct{})
		stop = RecheckAccess(t.Context(), func(ctx context.Context) error {
			close(asking)
			<-ctx.Done()
			return b.check(ctx)
		}, b.onDenied)
		<-asking
		stop()
		checks, ended = b.after(0, nil)
		require.Equal(t, 10, checks, "it waits for the question")
		require.Len(t, ended, 1, "the request was over")
	})
}
