package delivery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func TestABusyKeyIsReportedOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const count = 100
	h := newFixture(t)
	h.build(t)
	h.startOutbox(t)
	h.sellSeries(t, "book", count, "")
	const message = "an event key is behind, because its events commit one at a time"
	hasWarned := func() bool { return len(h.logs.of(message)) > 0 }
	require.Never(t, hasWarned, 500*time.Millisecond, 50*time.Millisecond, "sharing does not help a subscriber that is down")

	h.startConsumer(t)
	require.Eventually(t, func() bool { return len(h.entries(t, model.Delivered)) == count }, time.Minute, 50*time.Millisecond)
	warnings := h.logs.of(message)
	require.Len(t, warnings, 1)
	require.Equal(t, "book", warnings[0].attrs["key"])
	require.Contains(t, warnings[0].attrs["hint"], "modules.SharedCommits")
}
