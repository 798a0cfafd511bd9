//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
)

// TestAdminRequestsAreForwarded checks that the admin port of any node forwards reads and commands to another node, and that commands
// need the forwarding node's token.
func TestAdminRequestsAreForwarded(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.AwaitEventsDelivered()
	at := func(p *process) *apiClient { return &apiClient{t: t, url: "http://" + p.Admin} }
	var page admin.EventPage
	require.NoError(t, admin.Client{AdminAddr: s.order.Admin}.Get(t.Context(), "/events?limit=1", &page))
	event := page.Items[0].ID

	for _, path := range []string{"/events", "/events/backlog", "/events?topic=order.created&limit=1", "/events/" + event, "/log-level", "/events/due"} {
		own := at(s.order).expect(200, "GET", path, "")
		for _, asked := range []*process{s.gateway, s.user, s.order} {
			require.JSONEq(t, string(own.body), string(at(asked).expect(200, "GET", "/nodes/order"+path, "").body), "%s of node %s", path, asked.Name)
		}
	}
	at(s.order).expect(200, "GET", "/nodes/g/requests", "")
	at(s.order).expect(200, "GET", "/nodes/g/routes", "")
	at(s.order).expect(200, "HEAD", "/nodes/g/routes", "")
	require.Equal(t, "no_gateway", at(s.gateway).expect(404, "GET", "/nodes/order/routes", "").field(t, "code"))
	at(s.gateway).expect(422, "GET", "/nodes/order/events?limit=none", "")
	require.Equal(t, "no_such_node", at(s.gateway).expect(404, "GET", "/nodes/stranger/events", "").field(t, "code"))
	for _, path := range []string{"/metrics", "/debug/pprof/", "/status", "/nodes/g/events", "/"} {
		at(s.gateway).expect(404, "GET", "/nodes/order"+path, "")
	}

	operator := at(s.gateway)
	require.NotContains(t, string(operator.expect(200, "GET", "/nodes/order/events/"+event, "").body), "book-1")
	operator.expect(401, "POST", "/nodes/order/log-level", `{"level":"debug","seconds":60}`)
	token, err := os.ReadFile(filepath.Join(s.dir, admin.NodesDir, "g", admin.TokenFile))
	require.NoError(t, err)
	operator.token = string(token)
	require.Contains(t, string(operator.expect(200, "GET", "/nodes/order/events/"+event, "").body), "book-1", "payloads are for the token")
	operator.expect(200, "POST", "/nodes/order/log-level", `{"level":"debug","seconds":60}`)
	require.Equal(t, "debug", at(s.order).expect(200, "GET", "/log-level", "").field(t, "level"))
	require.Equal(t, "info", operator.expect(200, "GET", "/log-level", "").field(t, "level"))
	operator.expect(200, "POST", "/nodes/order/events/retry", `{"all":true}`)
	operator.expect(422, "POST", "/nodes/order/events/retry", `{}`)
	operator.expect(404, "POST", "/nodes/order/backup", `{}`)
	s.order.AwaitOutput("by way of node g")
}
