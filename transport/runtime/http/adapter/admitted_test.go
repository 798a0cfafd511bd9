package adapter_test

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
)

// A gateway of release 0.6 forwards preflight requests without a user, and marks no request as admitted.
func TestNodeRefusesPreflightsOfAnEarlierGateway(t *testing.T) {
	t.Parallel()
	a := adapter.New(adapter.Params{Log: discardLog})
	for _, module := range []string{"office", "public"} {
		require.NoError(t, a.Register(module, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header()["Seen-Mark"] = r.Header["X-Holon-Admitted"]
			w.WriteHeader(http.StatusAccepted)
		}), ""))
	}
	a.RequireSignIn("office")
	a.Serve("office")
	a.Serve("public")
	port := adapter.NewPort(a, "n1~boot", 100, discardLog)
	defer port.Close()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		gatewayEnd, nodeEnd := net.Pipe()
		port.ServeConn(nodeEnd)
		return gatewayEnd, nil
	}}
	send := func(method, module string, prepare func(*http.Request)) int {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://node/refund", nil)
		require.NoError(t, err)
		adapter.SetTarget(r.Header, module, "n1~boot", "192.0.2.1:1", "example.com")
		prepare(r)
		response, err := transport.RoundTrip(r)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Empty(t, response.Header.Get("Seen-Mark"))
		return response.StatusCode
	}
	anonymous := func(*http.Request) {}
	signedIn := func(r *http.Request) { adapter.SetPrincipal(r.Header, contract.Principal{Subject: "ada"}) }

	require.Equal(t, http.StatusForbidden, send(http.MethodOptions, "office", anonymous))
	require.Equal(t, http.StatusAccepted, send(http.MethodOptions, "office", signedIn))
	require.Equal(t, http.StatusAccepted, send(http.MethodOptions, "public", anonymous))
	// A route with auth: none may lead to a handler that is not public.
	require.Equal(t, http.StatusAccepted, send(http.MethodGet, "office", anonymous))
	require.Equal(t, http.StatusAccepted, send(http.MethodOptions, "office", adapter.MarkAdmitted))
}
