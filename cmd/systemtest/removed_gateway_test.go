package systemtest

import (
	"bufio"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules/modulestest/testenv"
	"holon/transport/adapter"
	"holon/transport/trust"
)

// TestRemovedGatewayLosesHandlers keeps a connection to a handler module busy with the certificate of a gateway that is removed. It ends.
// The gateway that stays has connections with its former certificate too, and none of its requests fails.
func TestRemovedGatewayLosesHandlers(t *testing.T) {
	testenv.LongProof(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	nodes := startGroups(t, withMarket(t), []string{"gateway,order,registry,user", "market"})
	ada, to := &person{t: t, url: nodes[0].URL}, t.TempDir()
	ada.register("ada@example.com")
	cluster := func(args ...string) {
		code, out := marketVerb(t, append([]string{"cluster", "--data-dir", nodes[0].Dir}, args...)...)
		require.Zero(t, code, out)
	}
	cluster("bundle", "--group", "edge=gateway", "--to", to)
	source, err := trust.File(filepath.Join(to, "edge.group.pem"), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	door, err := trust.NewPeerAuth(source, false)
	require.NoError(t, err)
	var market admin.NodeStatus
	require.NoError(t, admin.Client{AdminAddr: nodes[1].Admin}.Get(t.Context(), "/status", &market))
	c, err := adapter.Dial(door.Dial(new(net.Dialer).DialContext), time.Minute)(t.Context(), "tcp", market.Addresses["node"])
	require.NoError(t, err)
	defer func() { _ = c.Close() }() // the node has closed it
	answered := func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node/market/items/pen", nil)
		require.NoError(t, err)
		adapter.SetTarget(r.Header, "market", market.Node+"~"+market.Boot, "192.0.2.1:1", "example.com")
		_ = r.Write(c) // then there is no answer
		resp, err := http.ReadResponse(bufio.NewReader(c), r)
		if err != nil {
			return false
		}
		require.Less(t, resp.StatusCode, 500)
		return resp.Body.Close() == nil
	}
	require.True(t, answered())

	cluster("remove", "--group", "edge", "--ttl", "40s")
	for over, after := time.Now().Add(90*time.Second), 0; after < 120; <-time.After(50 * time.Millisecond) { // until the next review is over too
		a, err := ada.try("PUT", "/market/items/pen", `{"stock":1}`)
		require.NoError(t, err)
		require.Less(t, a.code, 300, "%s", a.raw)
		if !answered() {
			after++
		}
		require.True(t, time.Now().Before(over), "the removed gateway is still answered")
	}
}
