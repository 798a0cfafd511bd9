package httpapi_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// singleRouteRouter is a ProxyRouter that matches every request.
type singleRouteRouter struct{ route *httpapi.ProxyRoute }

func (o singleRouteRouter) Find(*http.Request) *httpapi.ProxyRoute { return o.route }

// TestFullDuplexStreamKeepsItsTimeLimit holds that each piece of a stream has a minute, also after the response has begun.
func TestFullDuplexStreamKeepsItsTimeLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newTestAPI(t, func(*web.API) {})
		e.SetProxyRouter(singleRouteRouter{&httpapi.ProxyRoute{Name: "out", Streams: true, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			_, _ = control.EnableFullDuplex(), control.Flush()
			n, err := io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, n, err)
		})}})
		s, p := serve(t, e, e.limits)
		defer stop(t, s)
		c := p.dial(t)
		c.send("POST /x HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\n")
		r, err := http.ReadResponse(c.in, nil)
		require.NoError(t, err)
		for range 5 {
			<-time.After(50 * time.Second)
			c.send("x")
		}
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		require.NoError(t, r.Body.Close())
		require.Equal(t, "5 <nil>", string(body))
	})
}
