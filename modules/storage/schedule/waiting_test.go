package schedule

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/postgres/postgrestest"
)

// TestWaitingNodeOnlyReads has another node keep the schedule. A request for its claim would lock the row, which shows in xmax.
func TestWaitingNodeOnlyReads(t *testing.T) {
	address, direct := sharedDatabase(t)
	nothing := func(context.Context) error { return nil }
	startNode(t, address, 0, nothing).Stop()
	_, err := direct.ExecContext(t.Context(), "DELETE FROM shop.schedule_keepers")
	require.NoError(t, err)
	_, err = direct.ExecContext(t.Context(),
		"INSERT INTO shop.schedule_keepers (name, node, until, asked) VALUES ($1, 'other', now() + interval '1 hour', 0)", nightly)
	require.NoError(t, err)

	link := postgrestest.StartLink(t, address, 0)
	startNode(t, link.Address, 0, nothing)
	started := link.RoundTrips()
	require.Eventually(t, func() bool { return link.RoundTrips() >= started+3 }, time.Minute, 10*time.Millisecond)
	var locked bool
	require.NoError(t, direct.QueryRowContext(t.Context(), "SELECT xmax::text <> '0' FROM shop.schedule_keepers").Scan(&locked))
	require.False(t, locked)
}
