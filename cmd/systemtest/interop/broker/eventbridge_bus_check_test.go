package broker_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
)

func TestEventBridgeSendsWhileTheBusCheckFails(t *testing.T) {
	t.Parallel()
	for code, reason := range map[string]string{
		"ThrottlingException": "throttles DescribeEventBus (raise check_bus_every",
		"InternalException":   "cannot check that the bus exists: EventBridge responded InternalException",
	} {
		s := newEventBridge(t)
		bus := s.createBus("shop")
		failChecks := func(code string) { s.withLock(func() { s.failCalls = map[string]string{"DescribeEventBus": code} }) }
		var logged bytes.Buffer
		settings := eventbridge.Kind().Target()
		require.NoError(t, loadBrokerSettings(t, settings, s.settings("shop", "check_bus_every: 1ns")))
		sender, err := settings.Open(broker.Env{Name: "aws", Log: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, sender.Close()) })

		failChecks(code)
		requireBatchWaits(t, sender, reason) // the bus was never seen
		failChecks("")
		require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))

		failChecks(code)
		require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
		require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
		require.Len(t, bus.received(t), 3)
		require.Equal(t, 1, strings.Count(logged.String(), reason))

		// A failed check does not excuse a bus that is known to be missing.
		s.withLock(func() { clear(s.buses) })
		failChecks("")
		requireBatchWaits(t, sender, "has no bus")
		failChecks(code)
		requireBatchWaits(t, sender, reason)
	}
}
