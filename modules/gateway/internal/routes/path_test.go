package routes_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
)

// FuzzPaths holds that a path means the same after it was sent on, and cannot end a request line.
func FuzzPaths(f *testing.F) {
	for _, path := range []string{"/a{1}%2Fb", "//a{1}%2Fb", "/a b#c", "/€%2f", `/%25%32%46\;x//%2500`, "/[a]"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, target string) {
		in, err := url.ParseRequestURI(target)
		if err != nil || !strings.HasPrefix(target, "/") {
			return
		}
		var out url.URL
		routes.SetPath(&out, routes.RequestPath(in))
		require.NotRegexp(t, `[^!-~]|[#?]`, out.RequestURI())
		sent, _, _ := strings.Cut(target, "?")
		before, _ := routes.PathInterpretations(sent)
		after, _ := routes.PathInterpretations(out.RequestURI())
		require.Equal(t, before, after)
	})
}

func TestDefaultPorts(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{"https://api.example.com": "api.example.com:443", "http://[::1]/v1": "[::1]:80", "http://a:": "a:80", "https://a:80": "a:80"} {
		made := table(t, route("a", "/a", func(r *routes.Route) { r.Upstreams[0].URL = address }))
		require.Equal(t, want, made.Routes()[0].StaticTargets()[0].URL.Host)
	}
}

func TestWildcardsOfOtherRoutersAreRefused(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/api/*", "/api/:id/x", "/api/**"} {
		_, err := routes.New([]routes.Route{route("a", path)}, nil, nil)
		require.ErrorContains(t, err, "must have {name} for one segment", path)
	}
	literal := table(t, route("star", "/api/%2A"), route("colon", "/api/%3Aid"), route("verb", "/v1/a:cancel"))
	for target, want := range map[string]string{"/api/*": "star", "/api/:id": "colon", "/v1/a:cancel": "verb", "/api/7": ""} {
		require.Equal(t, want, found(literal, "GET", target), target)
	}
}

func TestGRPCPathWithoutAMethodIsWarnedOf(t *testing.T) {
	t.Parallel()
	for path, warned := range map[string]bool{"/a.B": true, "/a.B/": true, "/a.B/C": false, "/a.B/{method}": false, "/{rest...}": false} {
		r := route("a", path, func(r *routes.Route) { r.GRPC = true })
		if warned {
			require.Contains(t, r.Warning(), "write /a.B/{method}")
		} else {
			require.Empty(t, r.Warning())
		}
	}
}

func TestHeadersThatCannotBePassed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"X-Holon-Subject", "x_holon_roles", "X-Forwarded-For", "X_Forwarded_For", "Content_Length", "Transfer-Encoding", "X-*", "a b"} {
		_, err := routes.New([]routes.Route{route("a", "/a", func(r *routes.Route) { r.PassHeaders = []string{name} })}, nil, nil)
		require.ErrorContains(t, err, "pass_headers", name)
	}
}
