package move

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/status"
)

// TestRetryWhileNodeStarts checks that calls wait for a restarted node, and that a call which may have begun is never repeated.
func TestRetryWhileNodeStarts(t *testing.T) {
	t.Parallel()
	for reason, repeated := range map[string]bool{"no_such_node": true, "node_unreachable": true, "node_not_ready": true, "outcome_unknown": false} {
		synctest.Test(t, func(t *testing.T) {
			failure := status.New(status.Unavailable, reason, "not now")
			failingFor := func(d time.Duration) error {
				back := time.Now().Add(d)
				return RetryWhileNodeStarts(t.Context(), func() error {
					if time.Now().Before(back) {
						return failure
					}
					return nil
				})
			}
			require.Equal(t, repeated, failingFor(time.Second) == nil, reason)
			require.ErrorIs(t, failingFor(time.Minute), failure)
		})
	}
}
