package proxy_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/testkit/testenv"
)

// TestHTTP2ClientsGetTheSameResponses compares HTTP/2 with HTTP/1.1, as the client and the application see them. The application runs
// locally, on another node, and as an outside service.
func TestHTTP2ClientsGetTheSameResponses(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	service := httptest.NewUnstartedServer(newShop())
	service.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	service.Start()
	t.Cleanup(service.Close)
	outside := shopRoute(func(r *routes.Route) {
		r.Service, r.Upstreams, r.Retry.Off = "", []routes.Upstream{{URL: service.URL}}, true
	})
	via := regexp.MustCompile(`"Via":\["(1\.1|2) `)
	for where, f := range map[string]*front{"here": local(t, newShop()), "there": remote(t, newShop()), "service": newFront(t, outside)} {
		two := &http.Transport{DisableCompression: true, Protocols: new(http.Protocols)}
		two.Protocols.SetUnencryptedHTTP2(true)
		t.Cleanup(two.CloseIdleConnections)
		all := shopRequests(t)
		delete(all, "dump all") // HTTP/2 has no Connection header
		all["dump cookies"] = func() *http.Request {
			r := all["GET dump"]()
			r.Header.Set("Cookie", "a=1; b=2") // HTTP/2 sends a field for each
			return r
		}
		for name, ask := range all {
			if where == "service" && regexp.MustCompile("zero|unasked|short|panic|abort|half|limits|talk|ill").MatchString(name) {
				continue // the service would be ejected
			}
			t.Run(where+" "+name, func(t *testing.T) {
				question := func() *http.Request {
					r := ask()
					r.Header.Set("User-Agent", "me")
					return r
				}
				one, other := f.observe(question()), f.observeWith(two, question())
				if strings.Contains(other.Body, `"Via"`) {
					require.Contains(t, other.Body, `"Via":["2 shop`)
				}
				if where != "service" { // a module's handler sees the client's protocol
					one.Body = strings.Replace(one.Body, `"proto":"HTTP/1.1"`, `"proto":"HTTP/2.0"`, 1)
				}
				for _, a := range []*clientView{&one, &other} {
					a.Body = via.ReplaceAllString(varyingPattern.ReplaceAllString(a.Body, "…"), "")
					a.Body = strings.Replace(a.Body, `"Expect":["100-continue"],`, "", 1)
					if a.Broke {
						*a = clientView{Broke: true}
					}
					// Each protocol has its own rules for lengths and for 100 Continue.
					a.Length, a.Provisional = 0, slices.DeleteFunc(a.Provisional, func(p string) bool { return strings.HasPrefix(p, "100") })
					a.Provisional = append(a.Provisional, "")
					a.Header.Del("Content-Length")
				}
				require.Equal(t, one, other)
			})
		}
	}
}
