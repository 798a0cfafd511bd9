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

	"holon/transport/runtime/testkit/testenv"
)

// TestH2spec checks that the gateway passes every h2spec case that a bare net/http server passes, including the strict one. The bare
// server has the same handler as the service behind the gateway.
func TestH2spec(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "some cases need a body of several bytes")
	})
	service := httptest.NewServer(handler)
	t.Cleanup(service.Close)
	cases := make(map[string]*spec.TestCase)
	collectCases(cases, generic.Spec(), http2.Spec(), hpack.Spec())

	withAndWithoutTLS(t, func(t *testing.T, s tlsMode) {
		g := startGateway(t, s, []string{"{name: spec, path: /spec, auth: none, upstreams: [{url: '" + service.URL + "'}]}"})
		bare := httptest.NewUnstartedServer(handler)
		bare.Config.Protocols, bare.Config.ErrorLog = s.protocols(), log.New(io.Discard, "", 0)
		if bare.EnableHTTP2 = bool(s); s == withTLS {
			bare.StartTLS()
		} else {
			bare.Start()
		}
		t.Cleanup(bare.Close)

		// Some cases race with the response on both servers, and a busy machine can miss any time limit. So a case passes if one try
		// passes. A case that net/http passed gets enough tries at the gateway that it cannot fail by chance.
		bareFailures := failedCases(cases, s, bare.Listener.Addr().String(), func(string) int { return 3 })
		gatewayFailures := failedCases(cases, s, g.addr, func(id string) int {
			if bareFailures[id] == nil {
				return 20
			}
			return 3
		})
		t.Logf("of %d cases the gateway passes %d, and net/http %d", len(cases), len(cases)-len(gatewayFailures), len(cases)-len(bareFailures))
		require.Less(t, len(bareFailures), 10, "h2spec does not work with net/http: %v", bareFailures)
		for _, id := range slices.Sorted(maps.Keys(gatewayFailures)) {
			if bareFailures[id] == nil {
				t.Errorf("only the gateway fails %s: %s\n%v", id, cases[id].Desc, gatewayFailures[id])
			} else {
				t.Logf("both fail %s: %s", id, cases[id].Desc)
			}
		}
	})
}

// collectCases adds the cases of the groups to a map, under the IDs that the h2spec command uses.
func collectCases(into map[string]*spec.TestCase, groups ...*spec.TestGroup) {
	for _, group := range groups {
		for i, c := range slices.Concat(group.Tests, group.StrictTests) {
			into[fmt.Sprintf("%s/%d", group.ID(), i+1)] = c
		}
		collectCases(into, group.Groups...)
	}
}

// failedCases runs the cases against a server, and returns those that failed in every try. A skipped case counts as failed.
func failedCases(cases map[string]*spec.TestCase, s tlsMode, addr string, tries func(id string) int) map[string]error {
	at := netip.MustParseAddrPort(addr)
	settings := &config.Config{Host: at.Addr().String(), Port: int(at.Port()), Path: "/spec", Timeout: time.Second, MaxHeaderLen: 4000, TLS: bool(s), Insecure: true}
	ids := slices.Collect(maps.Keys(cases))
	results := make([]error, len(ids))
	var running errgroup.Group
	running.SetLimit(16)
	for i, id := range ids {
		running.Go(func() error {
			for range tries(id) {
				if results[i] = runCase(cases[id], settings); results[i] == nil || errors.Is(results[i], spec.ErrSkipped) {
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

func runCase(c *spec.TestCase, settings *config.Config) error {
	conn, err := spec.Dial(settings)
	if err != nil {
		return err
	}
	defer conn.Close()
	return c.Run(settings, conn)
}
