package http2_test

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestSmuggling sends HTTP/2 streams that could turn into two requests, or a different one, when the gateway forwards them as
// HTTP/1.1. An ordinary request follows each stream. The service must receive exactly the requests that the gateway admitted, and the
// ordinary ones unchanged. TestCorpusOfRequests in cmd/systemtest does the same for HTTP/1.1 clients.
func TestSmuggling(t *testing.T) {
	t.Parallel()
	withAndWithoutTLS(t, func(t *testing.T, front tlsMode) {
		all := []*routeUnderTest{
			{name: "lean"},                   // the gateway writes most of these requests itself
			{name: "streams", streams: true}, // httputil.ReverseProxy writes these
		}
		var routes []string
		for _, r := range all {
			r.service = startRecordingService(t)
			routes = append(routes, fmt.Sprintf("{name: %s, path: '/%[1]s/{rest...}', streams: %t, keep_host: true, idle_timeout: 1m, auth: none, upstreams: [{url: 'http://%s'}]}",
				r.name, r.streams, r.service.ln.Addr()))
		}
		g := startGateway(t, front, routes)
		for _, r := range all {
			r.send(t, g)
		}
		g.Stop() // nothing can arrive late after this
		for _, r := range all {
			t.Run(r.name, func(t *testing.T) { r.check(t, front) })
		}
	})
}

// routeUnderTest is a gateway route, with the results at its client and at its service.
type routeUnderTest struct {
	name    string
	streams bool
	service *recordingService
	cases   []smugglingCase
	// statuses has the status of each case, empty for a reset.
	statuses []string
}

// send sends each case with its index in the X-Case header, followed by an ordinary request.
func (r *routeUnderTest) send(t *testing.T, g *gateway) {
	r.cases = smugglingCases("/" + r.name + "/x")

	for i, s := range r.cases {
		id := strconv.Itoa(i)
		c := dialFrames(t, g)
		c.openStream(s.headers.add("x-case", id), s.data == nil)
		for j, piece := range s.data {
			c.writeData(piece, j == len(s.data)-1 && s.trailers == nil && s.reset == nil)
		}
		if s.trailers != nil {
			c.writeHeaders(s.trailers, true)
		}
		status, responseID := "", ""
		if s.reset == nil {
			status, responseID = c.readResponse(t)
		} else {
			r.awaitHeaders(t, id)
			c.resetStream(*s.reset)
		}
		require.True(t, status != "200" || responseID == id, "%s got the response to %q", s.name, responseID)
		r.statuses = append(r.statuses, status)

		// The gateway may close the connection after a malformed request. The next request then uses a new connection.
		next := headerFields{":method", "GET", ":scheme", g.scheme(), ":authority", testHost, ":path", "/" + r.name + "/next", "x-case", "after-" + id}
		if !c.gotGoAway {
			c.openStream(next, true)
			status, responseID = c.readResponse(t)
		}
		if c.gotGoAway {
			_ = c.conn.Close() // the gateway may have closed it
			c = dialFrames(t, g)
			c.openStream(next, true)
			status, responseID = c.readResponse(t)
		}
		require.Equal(t, "200 after-"+id, status+" "+responseID, "the request after %s", s.name)
		_ = c.conn.Close() // the gateway may have closed it
	}
}

// awaitHeaders waits until the service has received the headers of a case. It returns at once for a route without streams, which
// forwards nothing until a short body is complete.
func (r *routeUnderTest) awaitHeaders(t *testing.T, id string) {
	if !r.streams {
		return
	}
	select {
	case <-r.service.arrival(id):
	case <-time.After(waitTimeout):
		require.Fail(t, "the service did not get the beginning of the request")
	}
}

func (r *routeUnderTest) check(t *testing.T, front tlsMode) {
	byCase, reused, conns := make(map[string][]recordedRequest), 0, make(map[int]bool)
	for _, got := range r.service.finish() {
		if got.request == nil {
			t.Errorf("the service got bytes that are not a request: %v", got)
			continue
		}
		id := got.request.Header.Get("X-Case")
		byCase[id] = append(byCase[id], got)
		if strings.HasPrefix(id, "after-") && conns[got.conn] {
			reused++
		}
		conns[got.conn] = true
	}
	passed := 0
	for i, s := range r.cases {
		id := strconv.Itoa(i)
		got, next := byCase[id], byCase["after-"+id]
		delete(byCase, id)
		delete(byCase, "after-"+id)
		t.Run(s.name, func(t *testing.T) {
			for _, one := range slices.Concat(got, next) {
				requireUnambiguous(t, one, front)
			}
			requireOutcome(t, s, r.statuses[i], got)
			require.Len(t, next, 1)
			require.Regexp(t, `^GET /`+r.name+`/next HTTP/1\.1\r\n((Host|Via|X-Case|X-Forwarded-(For|Host|Proto)|X-Request-Id): .*\r\n)+\r\n$`, next[0].raw)
		})
		if r.statuses[i] == "200" {
			passed++
		}
	}
	require.Empty(t, byCase, "the service got requests that no stream has carried")
	require.Greater(t, reused, len(r.cases)*2/3, "too few ordinary requests met a used connection")
	t.Logf("%d cases, %d admitted; %d of the ordinary requests met a used connection", len(r.cases), passed, reused)
}

// requireOutcome checks the client's status and the service's requests against the expected outcome.
func requireOutcome(t *testing.T, s smugglingCase, status string, got []recordedRequest) {
	require.LessOrEqual(t, len(got), 1, "one stream became several requests")
	require.Regexp(t, `^(200|4..|)$`, status)
	whole := len(got) == 1 && got[0].err == nil
	if whole {
		require.NotEqual(t, refused, s.want, "the service got %.400v", got)
		require.Equal(t, s.body, got[0].body)
	}
	if s.want == admitted || status == "200" {
		require.True(t, whole && status == "200", "status %q, and the service got %.400v", status, got)
	}
	if s.want == refusedOrSanitized && whole {
		require.Equal(t, "200", status, "the service got a request that the gateway refused")
	}
}

var (
	// strictHead matches a request line and headers in the strict form that all servers parse alike.
	strictHead     = regexp.MustCompile(`^[A-Z]+ /[!-~]* HTTP/1\.1(\r\n[A-Za-z0-9-]+: [ -~]*)+$`)
	framingHeader  = regexp.MustCompile(`(?im)^(content-length|transfer-encoding):`)
	hopByHopHeader = regexp.MustCompile(`(?im)^(connection|keep-alive|proxy-connection|upgrade|trailer):`)
	hostHeader     = regexp.MustCompile(`(?im)^host: [^\r]*`)
)

// requireUnambiguous checks that the raw bytes of a request can be parsed in only one way. It does not rely on Go's HTTP parser.
func requireUnambiguous(t *testing.T, got recordedRequest, front tlsMode) {
	head, _, _ := strings.Cut(got.raw, "\r\n\r\n")
	require.Regexp(t, strictHead, head)
	require.Equal(t, []string{"Host: " + testHost}, hostHeader.FindAllString(head, -1))
	require.LessOrEqual(t, len(framingHeader.FindAllString(head, -1)), 1, "the body has two ends: %q", head)
	require.NotRegexp(t, hopByHopHeader, head)
	require.NotContains(t, got.raw, forgedMarker)
	require.Empty(t, got.request.Trailer)
	require.Equal(t, []string{front.scheme()}, got.request.Header["X-Forwarded-Proto"], "the connection decides this, and not :scheme")
	if got.err != nil {
		require.ErrorIs(t, got.err, io.ErrUnexpectedEOF, "a body that breaks off must end with its connection")
	}
}
