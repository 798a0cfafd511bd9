package broker_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/transport/events"
)

// eventbridgeSender starts a server with a bus named "shop", and opens a sender to it.
func eventbridgeSender(t *testing.T, more string) (*eventbridgeServer, *recordedEvents, broker.Sender) {
	t.Helper()
	s := newEventBridge(t)
	return s, s.createBus("shop"), openSender(t, eventbridge.Kind(), s.settings("shop", more))
}

func relayActions(errs []error) []string {
	verdicts := make([]string, len(errs))
	for i, err := range errs {
		verdicts[i] = relayAction(err)
	}
	return verdicts
}

// requireBatchWaits sends a batch, and requires that every event fails with the reason and stays queued. It returns the last event's
// error text.
func requireBatchWaits(t *testing.T, sender broker.Sender, reason string) string {
	t.Helper()
	errs := sendResults(t.Context(), sender, webhookEvents(64))
	for _, err := range errs {
		require.ErrorContains(t, err, reason)
		require.Equal(t, "waits", relayAction(err))
	}
	return errs[63].Error()
}

func TestEventBridgeEntries(t *testing.T) {
	t.Parallel()
	s, bus, sender := eventbridgeSender(t, "")
	require.Zero(t, s.countCalls("DescribeEventBus"), "Open uses no network")
	batch := webhookEvents(64)
	require.NoError(t, sender.Send(t.Context(), batch))
	require.ElementsMatch(t, batch, bus.received(t))
	require.Equal(t, 7, s.countCalls("PutEvents"))

	const trace = "4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7"
	const xray = "Root=1-4bf92f35-77b34da6a3ce929d0e0e4736;Parent=00f067aa0ba902b7;Sampled="
	for traceparent, want := range map[string]string{"00-" + trace + "-01": xray + "1", "00-" + trace + "-02": xray + "0", "00-short": "", "": ""} {
		batch[0].Attributes["traceparent"] = traceparent
		require.NoError(t, sender.Send(t.Context(), batch[:1]))
		s.withLock(func() {
			require.Equal(t, eventbridgeEntry{
				EventBusName: "shop", Source: "shop/order", DetailType: "order.created", Detail: string(batch[0].Structured()),
				TraceHeader: want, Time: 1767323045.678,
			}, s.lastEntry)
		})
	}
	require.Equal(t, 1, s.countCalls("DescribeEventBus"))
}

func TestEventBridgeSizes(t *testing.T) {
	t.Parallel()
	s, bus, sender := eventbridgeSender(t, "")
	batch := webhookEvents(6)
	for i, size := range []int{100_000, 100_000, 900_000, 1 << 20, 1<<20 - 1, 1000} {
		batch[i].Data = nil
		rest := size - 14 - len("shop/order") - len("order.created") - len(batch[i].Structured())
		batch[i].Data = []byte(`"` + strings.Repeat("x", rest-2) + `"`)
	}
	errs := sendResults(t.Context(), sender, batch)
	require.Equal(t, []string{"delivered", "delivered", "delivered", "parked", "delivered", "delivered"}, relayActions(errs))
	require.EqualError(t, errs[3], "the event has 1048576 bytes as an entry, and EventBridge takes less than 1048576")
	require.Len(t, bus.received(t), 5)
	require.Equal(t, 4, s.countCalls("PutEvents"))
}

func TestEventBridgeFailsSingleEntries(t *testing.T) {
	t.Parallel()
	s, bus, sender := eventbridgeSender(t, "")
	for code, want := range map[string]string{
		"InternalFailure": "waits", "ThrottlingException": "slows down", "AccessDeniedException": "waits", "InvalidAccountIdException": "waits",
		"NotAuthorizedForSourceException": "waits", "NotAuthorizedForDetailTypeException": "waits", "CodeOfTheFuture": "waits",
		"MalformedDetail": "refused", "InvalidArgument": "refused", "RedactionFailure": "refused",
	} {
		s.withLock(func() { s.failEntries = map[string]string{"k11": code} })
		before := len(bus.received(t))
		errs := sendResults(t.Context(), sender, webhookEvents(13))
		require.Equal(t, []string{"delivered", want, "delivered"}, relayActions(errs[10:]), code)
		require.ErrorContains(t, errs[11], code)
		require.Len(t, bus.received(t), before+12)
	}
}

func TestEventBridgeFindsTheEntryThatFailsACall(t *testing.T) {
	t.Parallel()
	_, bus, sender := eventbridgeSender(t, "")
	batch := webhookEvents(3)
	batch[1].Attributes["type"] = strings.Repeat("t", 129)
	require.Equal(t, []string{"delivered", "refused", "delivered"}, relayActions(sendResults(t.Context(), sender, batch)))
	require.Equal(t, []broker.Event{batch[0], batch[2]}, bus.received(t))
}

func TestEventBridgeCallsAreNotRetriedBySDK(t *testing.T) {
	t.Parallel()
	s, _, sender := eventbridgeSender(t, "concurrency: 1")
	for i, code := range []string{"InternalException", "ServiceUnavailable", "AccessDeniedException", "ExpiredTokenException"} {
		s.withLock(func() { s.failCalls = map[string]string{"PutEvents": code} })
		requireBatchWaits(t, sender, "EventBridge responded "+code)
		require.Equal(t, i+1, s.countCalls("PutEvents"), "the rest of the batch is not sent either")
	}
}

func TestEventBridgeSlowsDownForAThrottledCall(t *testing.T) {
	t.Parallel()
	s, _, sender := eventbridgeSender(t, "concurrency: 1")
	s.withLock(func() { s.failCalls = map[string]string{"PutEvents": "ThrottlingException"} })
	for _, err := range sendResults(t.Context(), sender, webhookEvents(64)) {
		require.Equal(t, events.Throttled(err, 10), err)
	}
	require.Equal(t, 1, s.countCalls("PutEvents"))
}

func TestEventBridgeWaitsForItsBus(t *testing.T) {
	t.Parallel()
	s := newEventBridge(t)
	var logged bytes.Buffer
	settings := eventbridge.Kind().Target()
	require.NoError(t, loadBrokerSettings(t, settings, s.settings(eventbridgeARN+"shop", "check_bus_every: 1ns")))
	sender, err := settings.Open(broker.Env{Name: "aws", Log: slog.New(slog.NewTextHandler(&logged, nil))})
	require.NoError(t, err)
	defer sender.Close()

	requireBatchWaits(t, sender, "EventBridge has no bus "+eventbridgeARN+"shop in eu-central-1")
	require.Empty(t, logged.String())
	bus := s.createBus("shop")
	require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
	require.Len(t, bus.received(t), 1)

	s.withLock(func() { clear(s.buses) })
	requireBatchWaits(t, sender, "has no bus")
	requireBatchWaits(t, sender, "has no bus")
	require.Equal(t, 1, strings.Count(logged.String(), "replay the events that were sent since 20"))

	s.withLock(func() { s.failCalls = map[string]string{"DescribeEventBus": "AccessDeniedException"} })
	requireBatchWaits(t, sender, "allow events:DescribeEventBus, or set check_bus_every: 0s")
	require.Equal(t, 1, s.countCalls("PutEvents"))

	unchecked := openSender(t, eventbridge.Kind(), s.settings("shop", "check_bus_every: 0s"))
	require.NoError(t, unchecked.Send(t.Context(), webhookEvents(1)), "without the check, the event is lost")
}

func TestEventBridgeRereadsKeyFiles(t *testing.T) {
	t.Parallel()
	s := newEventBridge(t)
	s.createBus("shop")
	id, secret, token := writeTempFile(t, "ASIAUNKNOWN"), writeTempFile(t, "mistyped"), writeTempFile(t, eventbridgeToken)
	sender := openSender(t, eventbridge.Kind(), fmt.Sprintf(
		`eventbridge: {bus: %q, endpoint: "http://%s", access_key_id_file: %s, secret_access_key_file: %s, session_token_file: %s}`,
		eventbridgeARN+"shop", s.addr, id, secret, token))
	requireBatchWaits(t, sender, "UnrecognizedClientException (check the access key")
	require.NoError(t, os.WriteFile(id, []byte(eventbridgeTemporaryID+"\n"), 0o600))
	require.NotContains(t, requireBatchWaits(t, sender, "InvalidSignatureException (check secret_access_key"), eventbridgeToken)
	require.NoError(t, os.WriteFile(secret, []byte(eventbridgeSecret+" \n "), 0o600))
	require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
	require.NoError(t, os.Remove(token))
	requireBatchWaits(t, sender, "session_token_file: there is no file")
}

func TestEventBridgeDefaultCredentials(t *testing.T) {
	s := newEventBridge(t)
	bus := s.createBus("shop")
	group := fmt.Sprintf(`eventbridge: {bus: shop, endpoint: "http://%s"}`, s.addr)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", writeTempFile(t, "[default]\nregion = "+eventbridgeRegion+"\nmax_attempts = 5\n"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeTempFile(t, ""))
	t.Setenv("AWS_ACCESS_KEY_ID", eventbridgeTemporaryID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", eventbridgeSecret)
	t.Setenv("AWS_SESSION_TOKEN", eventbridgeToken)
	sender := openSender(t, eventbridge.Kind(), group)
	require.NoError(t, sender.Send(t.Context(), webhookEvents(1)))
	require.Len(t, bus.received(t), 1)

	s.withLock(func() { s.failCalls = map[string]string{"PutEvents": "InternalException"} })
	require.Error(t, sender.Send(t.Context(), webhookEvents(1)))
	require.Equal(t, 2, s.countCalls("PutEvents"), "the profile brings no retries back")

	s.withLock(func() { s.failCalls = nil })
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	require.NoError(t, openSender(t, eventbridge.Kind(), s.settings("shop", "")).Send(t.Context(), webhookEvents(1)), "the settings come first")
}

func TestEventBridgeRejectsUnexpectedResponses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status             int
		body, more, reason string
	}{
		{200, `{}`, "", "does not come from the EventBridge API"},
		{200, `{}`, "check_bus_every: 0s", "does not come from the EventBridge API"},
		{200, `{"Entries":[{},{},{},{},{},{},{},{},{},{}]}`, "check_bus_every: 0s", "does not come from the EventBridge API"},
		{200, `<html>`, "check_bus_every: 0s", "responded 200 OK, without a result"},
		{307, ``, "check_bus_every: 0s", "responded 307"},
		{502, `<html>`, "check_bus_every: 0s", "responded 502"},
		{400, `{"__type":"ValidationException","message":"at 'entries.1.member.eventBusName'"}`, "check_bus_every: 0s", "eventBusName"},
		{0, ``, "timeout: 50ms", "has not responded in time"},
		{0, ``, "timeout: 50ms, check_bus_every: 0s", "has not responded in time"},
	} {
		s := &eventbridgeServer{restartableHTTP: startRestartableHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _ = io.Copy(io.Discard, r.Body); c.status == 0 {
				<-r.Context().Done()
				return
			}
			w.Header().Set("Location", "/")
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))}
		requireBatchWaits(t, openSender(t, eventbridge.Kind(), s.settings("shop", c.more)), c.reason)
	}
}

func TestEventBridgeRecoversAfterServerRestart(t *testing.T) {
	t.Parallel()
	server := startEventBridge(t)
	to := server.target(t)
	sender, batch := openSender(t, eventbridge.Kind(), to.settings), webhookEvents(40)
	require.NoError(t, to.sendBare(t.Context(), batch[:15]))
	require.NoError(t, sender.Send(t.Context(), batch[15:30]))
	server.kill(t)
	requireBatchWaits(t, sender, "no response from EventBridge: ")
	server.restart(t)
	accept := to.refuse(t, "k30")
	require.Equal(t, "refused", relayAction(sendResults(t.Context(), sender, batch[30:])[0]))
	accept()
	require.NoError(t, sender.Send(t.Context(), batch[30:31]))
	require.ElementsMatch(t, batch, to.received(t))
}

// TestEventBridgeRefusesBadSettings sends nothing, because Open does not use the network.
func TestEventBridgeRefusesBadSettings(t *testing.T) {
	t.Parallel()
	const local, key = `endpoint: "http://127.0.0.1:1", `, "access_key_id: a, secret_access_key: hunter2, "
	for settings, want := range map[string]string{
		local + key + "region: eu-west-1":                                    "must be the name of an event bus",
		local + key + "region: eu-west-1, bus: my bus":                       "must be the name of an event bus",
		local + key + "bus: shop":                                            "region is not set",
		local + key + "bus: shop, region: Frankfurt":                         "must be the code of a region",
		local + key + `region: us-east-1, bus: "` + eventbridgeARN + `shop"`: "but the bus is in eu-central-1",
		key + `bus: shop, region: eu-west-1, endpoint: "http://a.invalid"`:   "without TLS",
		local + "bus: shop, region: eu-west-1, secret_access_key: hunter2":   "the access key is incomplete",
		local + key + "bus: shop, region: eu-west-1, concurrency: 0":         "must be between 1 and 512",
	} {
		target := eventbridge.Kind().Target()
		err := loadBrokerSettings(t, target, "eventbridge: {"+settings+"}")
		if err == nil {
			_, err = target.Open(broker.Env{})
		}
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
