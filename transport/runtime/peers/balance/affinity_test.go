package balance_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/balance"
)

func TestCallsForAKeyStayTogether(t *testing.T) {
	t.Parallel()
	s, other := newSet(t, readyAt("a"), readyAt("b"), readyAt("c")), newSet(t, readyAt("c"), readyAt("a"), readyAt("b"))
	first := s.PickFor("user.orders", false, nil)
	node, used := first.Instance().Node(), make(map[string]bool)
	for i := range 50 { // none of the calls ends, so the instance gets busy
		require.Same(t, first, s.PickFor("user.orders", false, nil))
		used[other.PickFor(fmt.Sprint("key-", i), false, nil).Instance().Node()] = true
	}
	require.Len(t, used, 3, "keys spread over the instances")
	require.Equal(t, node, other.PickFor("user.orders", false, nil).Instance().Node(), "every node chooses the same")

	second := s.PickFor("user.orders", false, []*balance.Entry{first})
	require.NotSame(t, first, second)
	fail(t, s, node, 5)
	require.Same(t, second, s.PickFor("user.orders", false, nil))
}

// TestCallForAnInstanceProbesNoOther checks that a call for a specific instance, such as a query about a job, goes to that instance
// even if an ejected one is due for a probe.
func TestCallForAnInstanceProbesNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSet(t, readyAt("a"), readyAt("b"), readyAt("c"))
		fail(t, s, "b", 5)
		<-time.After(time.Hour)
		require.Equal(t, "a", s.PickFor("a~b1", false, nil).Instance().Node())
		require.Equal(t, "b", s.PickFor("b~b1", false, nil).Instance().Node())
	})
}
