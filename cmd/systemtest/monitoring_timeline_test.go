package systemtest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

const (
	keptTraceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	// unsampledParent tells the nodes that no collector wants the trace.
	unsampledParent = "00-" + keptTraceID + "-00f067aa0ba902b7-00"
)

// awaitTimeline waits until a trace's time line has a text, and returns the output of holon requests. Spans end after the response.
func awaitTimeline(t *testing.T, n *process, traceID, text string, args ...string) (out string) {
	t.Helper()
	require.Eventually(t, func() bool {
		printed, _ := nodetest.Program{Path: binary}.Command(append([]string{"requests", traceID, "--config", "none", "--data-dir", n.Dir, "--node", n.Name}, args...)...).Output()
		out = string(printed)
		return strings.Contains(out, text)
	}, time.Minute, 20*time.Millisecond)
	return out
}

// TestTimelineAcrossNodes places an order on three nodes, on both engines. Each node, the command and the agents' tool show all of it.
func TestTimelineAcrossNodes(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			args := []string{"--keep-requests", "50"}
			if engine == "postgres" {
				args = append(args, "--database", newDatabase(t))
			}
			nodes := startGroups(t, binary, []string{"gateway,registry", "order", "user"}, args...)
			ada := &apiClient{t: t, url: nodes[0].URL}
			ada.register("ada@example.com")
			ada.expect(201, "POST", "/orders", oneBookOrder, "Traceparent", unsampledParent)

			out := awaitTimeline(t, nodes[2], keptTraceID, "user.orders handles order.created")
			require.Regexp(t, `(?m)n2 +· call order\.place  \[over the network\]`, out)
			require.Regexp(t, `(?m)n2 +· · · sql INSERT INTO orders .*\[\S*order/internal/\S+\.go:\d+\]`, out)
			require.Regexp(t, `(?m)n3 +user\.orders handles order\.created  \[attempt 1\]$`, out)
			require.Contains(t, out, "request body: {")

			var list admin.RequestList
			nodes[0].GetAdminJSON("/requests?trace_id="+keptTraceID, &list)
			require.True(t, list.Timeline.Withheld, "the request has no admin token")
			require.Empty(t, list.Timeline.Exchanges[0].Request.Text)
			published := slices.IndexFunc(list.Timeline.Steps, func(s admin.TimelineStep) bool { return s.Name == "order.created" })
			require.Contains(t, string(nodes[1].RunCommand("events", "show", list.Timeline.Steps[published].Event)), keptTraceID)

			agent := newMCPClient(t, "--data-dir", nodes[0].Dir)
			defer agent.close()
			out = agent.mustCall("requests", map[string]any{"trace": keptTraceID})
			require.Contains(t, out, "sql INSERT INTO orders")
			require.Contains(t, out, "not shown to agents")
			require.NotContains(t, out, "request body")
		})
	}
}

// TestTimelineFollowsTimersAndWebhooks places an order that sets a timer. A webhook then disputes the order, and its refund is parked.
func TestTimelineFollowsTimersAndWebhooks(t *testing.T) {
	testenv.Deep(t)
	checkout, err := goBuild("testdata/checkout", "checkout")
	require.NoError(t, err)
	t.Parallel()
	for engine, groups := range map[string][]string{"sqlite": {"gateway,bank", "cart"}, "postgres": {"gateway,bank", "cart", "cart"}} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			const secret, body = "the-secret-of-the-bank", `{"id":"order-7"}`
			secretFile := filepath.Join(t.TempDir(), "secret")
			require.NoError(t, os.WriteFile(secretFile, []byte(secret), 0o600))
			config := writeConfig(t, t.TempDir(), "inlets: {disputes: {topic: cart.disputed, webhook: {secret_file: "+secretFile+"}}}")
			args := []string{"--config", config, "--keep-requests", "50", "--delivery-retry", "10ms"}
			if engine == "postgres" {
				args = append(args, "--database", newDatabase(t))
			}
			gateway := startGroups(t, checkout, groups, args...)[0]
			client := &apiClient{t: t, url: gateway.URL}
			client.expect(200, "POST", "/orders/other", "")
			client.expect(200, "POST", "/orders/order-7", "", "Traceparent", unsampledParent)
			out := awaitTimeline(t, gateway, keptTraceID, "cart.events handles cart.expired")
			require.Regexp(t, `timer cart\.expired  \[due in [01]s\].*\[key order-7\]`, out)
			require.Contains(t, out, "sql INSERT INTO orders")
			require.Contains(t, out, "of holon's own not shown")
			awaitTimeline(t, gateway, keptTraceID, "sql INSERT INTO timers", "--all-sql")

			now, mac := strconv.FormatInt(time.Now().Unix(), 10), hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte("1." + now + "." + body))
			client.expect(202, "POST", "/hooks/disputes", body,
				"Webhook-Id", "1", "Webhook-Timestamp", now, "Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
			require.Regexp(t, `cart\.disputed +order-7 +cart\.jobs +parked`, awaitTimeline(t, gateway, keptTraceID, "parked"))

			var ofKey, all, other admin.RequestList
			require.NoError(t, json.Unmarshal(gateway.RunCommand("requests", "--key", "order-7", "-o", "json"), &ofKey))
			require.Len(t, ofKey.Events, 3)
			require.Len(t, ofKey.Items, 2)
			require.Equal(t, []string{"/hooks/disputes", "/orders/order-7"}, []string{ofKey.Items[0].Path, ofKey.Items[1].Path})
			out = awaitTimeline(t, gateway, ofKey.Items[0].TraceID, "[attempt 2, in which bank.refund failed]")
			require.Regexp(t, `event cart\.disputed .*\[`+ofKey.Events[0].ID+`\]  \[key order-7\]`, out)
			require.Contains(t, out, "key=order-7")

			gateway.GetAdminJSON("/requests", &all)
			require.Len(t, all.Events, 1, "the list has only the parked event")
			gateway.GetAdminJSON("/requests?trace_id="+all.Items[2].TraceID, &other)
			require.Empty(t, other.Events, "the other order has another key")
		})
	}
}

// TestTimelineKeepsNoSecrets uses passwords, tokens and a mailed link, and then reads all that the node has kept.
func TestTimelineKeepsNoSecrets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := start(t, t.TempDir(), "--keep-requests", "50", "--log-level", "debug")
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	session := ada.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`)
	refreshed := ada.expect(200, "POST", "/sessions/refresh", `{"refresh_token":"`+session.field(t, "refresh_token")+`"}`)
	ada.expect(202, "POST", "/users/reset-link", `{"email":"ada@example.com"}`)
	link := mailedToken(t, node.Dir, "reset")
	ada.expect(422, "GET", "/sessions/options?token="+link, "")
	ada.expect(204, "POST", "/users/reset-password", `{"token":"`+link+`","password":"another horse"}`, "Traceparent", unsampledParent)
	awaitTimeline(t, node, keptTraceID, "request body")

	var list admin.RequestList
	require.NoError(t, json.Unmarshal(node.RunCommand("requests", "-o", "json"), &list))
	require.Len(t, list.Items, 7)
	kept := ""
	for _, r := range list.Items {
		kept += string(node.RunCommand("requests", r.TraceID, "-o", "json"))
	}
	for _, text := range []string{"ada@example.com", "INSERT INTO", "request answered"} {
		require.Contains(t, kept, text, "bodies, statements and log lines are kept")
	}
	signature := ada.token[strings.LastIndex(ada.token, ".")+1:]
	for _, secret := range []string{"horse", "$argon2", link, signature, session.field(t, "refresh_token"), refreshed.field(t, "refresh_token")} {
		require.NotContains(t, kept, secret)
	}
}

// TestKeptRequestsChangeNothingOutside checks that a collector gets the same spans as without keep_requests, and that a service behind
// the gateway is not told to drop its spans.
func TestKeptRequestsChangeNothingOutside(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	c := startCollector(t)
	node := startWithEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + c.URL}, t.TempDir(), "--keep-requests", "50")
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	sampledID := "5" + keptTraceID[1:]
	ada.expect(201, "POST", "/orders", oneBookOrder, "Traceparent", unsampledParent)
	ada.expect(201, "POST", "/orders", oneBookOrder, "Traceparent", "00-"+sampledID+"-00f067aa0ba902b7-01")
	awaitTimeline(t, node, keptTraceID, "sql INSERT INTO orders")
	awaitTimeline(t, node, sampledID, "user.orders handles")
	node.Stop() // flushes the remaining spans
	require.Empty(t, c.find(keptTraceID))
	require.ElementsMatch(t, []string{"POST /orders", "order.place", "process user.orders"}, slices.Collect(maps.Keys(c.find(sampledID))))

	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header()["Seen"] = r.Header["Traceparent"] }))
	defer service.Close()
	dir := t.TempDir()
	config := writeConfig(t, dir, "keep_requests: 50\ngateway:\n  routes:\n    - {name: shop, path: /shop, auth: none, upstreams: [{url: "+service.URL+"}]}\n")
	client := &apiClient{t: t, url: start(t, dir, "--config", config).URL}
	require.Empty(t, client.expect(200, "GET", "/shop", "").header["Seen"])
	require.Equal(t, unsampledParent, client.expect(200, "GET", "/shop", "", "Traceparent", unsampledParent).header.Get("Seen"))
}
