package wake_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

func TestInFlightDrainsAndReopens(t *testing.T) {
	t.Parallel()
	var f wake.InFlight
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 {
		require.NoError(t, f.Wait(canceled), "nothing runs")
		require.True(t, f.Begin())
		require.True(t, f.Begin())
		f.Close()
		require.True(t, f.Closed())
		require.False(t, f.Begin())
		idle := f.Idle()
		f.End()
		require.Equal(t, 1, f.Count())
		require.ErrorIs(t, f.Wait(canceled), context.Canceled)
		f.End()
		<-idle
		f.Open()
	}
}
