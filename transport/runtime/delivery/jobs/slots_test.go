package jobs

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSlotsAreFairToTenants(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s := newSlots(8)
	for range 7 {
		require.Nil(t, s.takeOrQueue("a"))
	}
	require.True(t, s.isFullFor("a"))
	eighthOfA := s.takeOrQueue("a")
	require.Nil(t, s.takeOrQueue("b"), "the reserved slot")
	secondOfB := s.takeOrQueue("b")
	firstOfC := s.takeOrQueue("c")

	s.release("a")
	require.True(t, s.await(ended, firstOfC))
	s.release("c")
	require.Len(t, s.waiting, 2, "the last slot is reserved again")
	s.release("a")
	require.True(t, s.await(ended, secondOfB), "b has fewer than a")
	require.False(t, s.await(ended, eighthOfA))
	require.Empty(t, s.waiting)
	require.Nil(t, s.takeOrQueue(""), "a job of no tenant may take any slot")
}
