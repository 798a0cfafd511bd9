package dispatch_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/dispatch"
)

func TestBackgroundCallsAreNoTraffic(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) { return greetReply{}, nil })
		_, err := dispatch.BindBackground(n.For("order"), greet)(t.Context(), greetRequest{Name: "ada"})
		require.NoError(t, err)
		require.Empty(t, n.Traffic())
		require.Empty(t, n.Loads())
	})
}
