package adapter_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/trust"
)

// TestSignedPrincipalReachesHandlers checks that a handler on another node can call modules on behalf of the request's user. The
// handler does not see the signature headers, and a node that is not a gateway cannot reach the handler.
func TestSignedPrincipalReachesHandlers(t *testing.T) {
	t.Parallel()
	authority, err := trust.NewAuthority("test")
	require.NoError(t, err)
	newAuth := func(module string) *trust.PeerAuth {
		d, err := trust.NewPeerAuth(trust.Issued(authority, trust.Subject{Node: module, Modules: []string{module}}), false)
		require.NoError(t, err)
		return d
	}
	gateway, shop, user := newAuth("gateway"), newAuth("shop"), newAuth("user")
	var principal contract.Principal
	port := adapter.NewPort(newServingAdapter(t, func(w http.ResponseWriter, r *http.Request) {
		principal = contract.PrincipalOf(r.Context())
		for name := range r.Header {
			if strings.HasPrefix(name, adapter.HeaderPrefix+"Word") {
				t.Errorf("the handler sees %s", name)
			}
		}
		fmt.Fprint(w, "done")
	}), "shop~b", 4, discardLog)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	accepted := make(chan struct{})
	go func() {
		defer close(accepted)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			if c, err = shop.Accept(c); err == nil {
				port.ServeConn(c)
			}
		}
	}()
	request := func(by *trust.PeerAuth) int {
		client := &http.Client{Transport: &http.Transport{DialContext: by.Dial(new(net.Dialer).DialContext), DisableKeepAlives: true}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+ln.Addr().String(), nil)
		require.NoError(t, err)
		adapter.SetPrincipal(r.Header, contract.Principal{Subject: "ada", Roles: []string{"a,b", "c"}, Scopes: []string{"x"}})
		adapter.SetTarget(r.Header, "shop", "shop~b", "192.0.2.1:1", "example.com")
		adapter.SignPrincipal(r.Header, by)
		resp, err := client.Do(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusForbidden, request(user))
	require.Equal(t, contract.Principal{}, principal)
	require.Equal(t, http.StatusOK, request(gateway))
	require.Equal(t, "ada", principal.Subject)

	// A third node accepts the principal that the handler has received.
	next, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	opened := make(chan net.Conn, 1)
	go func() {
		c, err := next.Accept()
		if err == nil {
			c, err = user.Accept(c)
		}
		if err != nil {
			t.Errorf("accept: %v", err)
		}
		opened <- c
	}()
	c, err := shop.Dial(new(net.Dialer).DialContext)(t.Context(), "tcp", next.Addr().String())
	require.NoError(t, err)
	theirs := <-opened
	_, proved, err := trust.PeerOf(theirs).Admit(principal, trust.PeerOf(c).Vouch(principal, time.Time{}))
	require.NoError(t, err)
	require.Equal(t, trust.Signed, proved)
	for _, end := range []interface{ Close() error }{c, theirs, next, port, ln} {
		_ = end.Close() // the other end may have closed already
	}
	<-accepted
}
