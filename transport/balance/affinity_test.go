package balance_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/balance"
)

func TestCallsForAKeyStayTogether(t *testing.T) {
	t.Parallel()
	s, other := newSet(t, at("a"), at("b"), at("c")), newSet(t, at("c"), at("a"), at("b"))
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
