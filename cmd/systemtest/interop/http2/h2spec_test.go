package http2_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/spec"
	"golang.org/x/sync/errgroup"
)

// TestH2spec runs all cases of h2spec, the strict one too, against a route of the gateway and against a bare net/http server with
// the handler of that route's service. The gateway passes every case that the bare server passes.
func TestH2spec(t *testing.T) {
	t.Parallel()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "some cases need a body of several bytes")
	})
	service := httptest.NewServer(handler)
	t.Cleanup(service.Close)
	cases := make(map[string]*spec.TestCase)
	collect(cases, generic.Spec(), http2.Spec(), hpack.Spec())

	withAndWithoutTLS(t, func(t *testing.T, s security) {
		g := startGateway(t, s, []string{"{name: spec, path: /spec, auth: none, upstreams: [{url: '" + service.URL + "'}]}"})
		bare := httptest.NewUnstartedServer(handler)
		bare.Config.Protocols, bare.Config.ErrorLog = s.protocols(), log.New(io.Discard, "", 0)
		if bare.EnableHTTP2 = bool(s); s == withTLS {
			bare.StartTLS()
		} else {
			bare.Start()
		}
		t.Cleanup(bare.Close)

		// Some cases race with the response, at both servers, and a busy machine can miss any time limit. So a case has passed if one try
		// passes. Those that net/http has passed get so many tries at the gateway that chance does not fail the test.
		ofBare := failures(cases, s, bare.Listener.Addr().String(), func(string) int { return 3 })
		ofGateway := failures(cases, s, g.addr, func(id string) int {
			if ofBare[id] == nil {
				return 20
			}
			return 3
		})
		t.Logf("of %d cases the gateway passes %d, and net/http %d", len(cases), len(cases)-len(ofGateway), len(cases)-len(ofBare))
		require.Less(t, len(ofBare), 10, "h2spec does not work with net/http: %v", ofBare)
		for _, id := range slices.Sorted(maps.Keys(ofGateway)) {
			if ofBare[id] == nil {
				t.Errorf("only the gateway fails %s: %s\n%v", id, cases[id].Desc, ofGateway[id])
			} else {
				t.Logf("both fail %s: %s", id, cases[id].Desc)
			}
		}
	})
}

// collect names the cases as h2spec's command does.
func collect(into map[string]*spec.TestCase, groups ...*spec.TestGroup) {
	for _, group := range groups {
		for i, c := range slices.Concat(group.Tests, group.StrictTests) {
			into[fmt.Sprintf("%s/%d", group.ID(), i+1)] = c
		}
		collect(into, group.Groups...)
	}
}

// failures returns the cases that a server passes in none of their tries. A skipped case has not passed.
func failures(cases map[string]*spec.TestCase, s security, addr string, tries func(id string) int) map[string]error {
	at := netip.MustParseAddrPort(addr)
	settings := &config.Config{Host: at.Addr().String(), Port: int(at.Port()), Path: "/spec", Timeout: time.Second, MaxHeaderLen: 4000, TLS: bool(s), Insecure: true}
	ids := slices.Collect(maps.Keys(cases))
	results := make([]error, len(ids))
	var running errgroup.Group
	running.SetLimit(16)
	for i, id := range ids {
		running.Go(func() error {
			for range tries(id) {
				if results[i] = try(cases[id], settings); results[i] == nil || errors.Is(results[i], spec.ErrSkipped) {
					break
				}
			}
			return nil
		})
	}
	_ = running.Wait() // the errors are in results
	failed := make(map[string]error)
	for i, err := range results {
		if err != nil {
			failed[ids[i]] = err
		}
	}
	return failed
}

func try(c *spec.TestCase, settings *config.Config) error {
	conn, err := spec.Dial(settings)
	if err != nil {
		return err
	}
	defer conn.Close()
	return c.Run(settings, conn)
}
