package proxy_test

import (
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/runtime/http/check"
)

// leased is a lease of an upstream.
func leased(service, id, version string, u *upstream, edits ...func(*registry.Instance)) registry.Change {
	i := &registry.Instance{ID: id, Kind: registry.KindLease, Version: version, Address: strings.TrimPrefix(u.URL, "http://"), State: "ready"}
	for _, edit := range edits {
		edit(i)
	}
	return registry.Change{Service: service, ID: id, Instance: i}
}

func failing(i *registry.Instance) { i.Health.Status = registry.Failing }

func toService(name, path, service string) routes.Route {
	return with(to(name, path), func(r *routes.Route) { r.Service = service })
}

// TestLeasedServices checks that requests go to leased instances as soon as the registry reports them, and keep going there while it
// reports nothing.
func TestLeasedServices(t *testing.T) {
	t.Parallel()
	one, two := newUpstream(t, echo), newUpstream(t, echo)
	f := newFront(t, toService("shop", "/shop", "shop"), with(toService("next", "/next", "shop"), func(r *routes.Route) { r.Version = "^2" }))

	got := f.request("GET", "/shop", "")
	require.Equal(t, 503, got.code)
	require.Contains(t, got.body, "service shop is not available: it has no instance (none is registered under the route's service)")

	f.follow(leased("shop", "1", "1.0.0", one), leased("pay", "1", "1.0.0", two),
		registry.Change{Service: "user", ID: "n~b", Instance: &registry.Instance{ID: "n~b", Kind: registry.KindModule, Address: "127.0.0.1:1"}})
	for range 4 {
		require.Equal(t, 200, f.request("GET", "/shop", "").code)
	}
	require.Equal(t, 4, one.count())
	require.Zero(t, two.count(), "another service's")
	got = f.request("GET", "/next", "")
	require.Equal(t, 503, got.code)
	require.Contains(t, got.body, "none of its instances is of version ^2")

	f.follow(leased("shop", "2", "2.0.0", two))
	require.Equal(t, 200, f.request("GET", "/next", "").code)
	require.Equal(t, 1, two.count())

	f.follow(leased("shop", "1", "1.0.0", one, failing))
	for range 6 {
		require.Equal(t, 200, f.request("GET", "/shop", "").code)
	}
	require.Equal(t, 4, one.count(), "it fails its checks")
	f.follow(registry.Change{Service: "shop", ID: "2"})
	require.Equal(t, 200, f.request("GET", "/shop", "").code, "one that fails its checks is better than nobody")
	require.Equal(t, 5, one.count())

	f.load(toService("shop", "/other", "shop"))
	require.Equal(t, 200, f.request("GET", "/other", "").code, "a reload forgets nobody")
	f.follow(registry.Change{Service: "shop", ID: "1"}, registry.Change{Service: "shop", ID: "1"}, registry.Change{Service: "none", ID: "1"})
	require.Equal(t, 503, f.request("GET", "/other", "").code)
}

// TestLeasedWeights checks that the weights apply to versions, whichever instances come and go.
func TestLeasedWeights(t *testing.T) {
	t.Parallel()
	old, canary, gone := newUpstream(t, echo), newUpstream(t, echo), refusingUpstream(t)
	f := newFront(t, with(toService("shop", "/shop", "shop"), func(r *routes.Route) {
		r.Weights = []routes.Weight{{Version: "1.0.0", Weight: 9}, {Version: "1.1.0", Weight: 1}}
	}))
	f.follow(leased("shop", "1", "1.0.0", old), leased("shop", "2", "1.1.0", canary), leased("shop", "3", "1.1.0", canary, func(i *registry.Instance) {
		i.Address = strings.TrimPrefix(gone.URL, "http://")
	}), leased("shop", "4", "3.0.0", canary))
	for range 200 {
		require.Equal(t, 200, f.request("GET", "/shop", "").code)
	}
	require.InDelta(t, 20, canary.count(), 18)
	require.InDelta(t, 180, old.count(), 20)
}

// TestLeasesCannotReachForbiddenAddresses checks that a lease cannot direct the gateway to an address that the registry forbids.
func TestLeasesCannotReachForbiddenAddresses(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	f := newFront(t, toService("shop", "/shop", "shop"))
	f.follow(leased("shop", "1", "1.0.0", u, func(i *registry.Instance) { i.Address = "0.0.0.0:" + i.Address[strings.LastIndex(i.Address, ":")+1:] }))
	got := f.request("GET", "/shop", "")
	require.Equal(t, http.StatusServiceUnavailable, got.code)
	require.Contains(t, got.body, check.ErrElsewhere.Error())
	require.Zero(t, u.count())
}

// TestOwnPortsAreNoUpstreams checks that the gateway does not connect to a host name that resolves to a port of its own node.
func TestOwnPortsAreNoUpstreams(t *testing.T) {
	t.Parallel()
	admin, shop := newUpstream(t, echo), newUpstream(t, echo)
	own := strings.TrimPrefix(admin.URL, "http://")
	f := newFrontWith(t, func(p *proxy.Params) {
		p.Control = func(_, address string, _ syscall.RawConn) error {
			if address == own {
				return errors.New("it is ours")
			}
			return nil
		}
	}, toService("leased", "/leased", "shop"), to("fixed", "/fixed", admin), to("shop", "/shop", shop))
	f.follow(leased("shop", "1", "1.0.0", admin))
	for _, path := range []string{"/leased", "/fixed"} {
		got := f.request("GET", path, "")
		require.Equal(t, http.StatusServiceUnavailable, got.code)
		require.Contains(t, got.body, "its address is a port of this holon node itself")
	}
	require.Zero(t, admin.count())
	require.Equal(t, http.StatusOK, f.request("GET", "/shop", "").code)
}

func TestUnavailableNamesTheWeights(t *testing.T) {
	t.Parallel()
	f := newFront(t, with(toService("shop", "/shop", "shop"), func(r *routes.Route) { r.Weights = []routes.Weight{{Version: "2.0.0", Weight: 1}} }))
	f.follow(leased("shop", "1", "1.0.0", newUpstream(t, echo)))
	require.Contains(t, f.request("GET", "/shop", "").body, "none of its instances is of a version that has a weight")
}
