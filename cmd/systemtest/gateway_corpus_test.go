package systemtest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// corpusCase is the bytes that a client sends on one connection, and the expected result. In raw, {p} stands for the route's path, and
// {a} for the Authorization line if the route needs a token.
type corpusCase struct {
	name, raw string
	// statuses are the expected responses. Each 200 belongs to a request that the upstream gets.
	statuses []int
	// forwarded are the targets that the upstream gets, relative to the route's base.
	forwarded []string
	// body, if set, is the body of the first request that the upstream gets.
	body string
	// authStatuses, if set, and authForwarded replace statuses and forwarded on the route that needs a token.
	authStatuses  []int
	authForwarded []string
	// halfClose makes the client close its side after the bytes, which are an incomplete request.
	halfClose bool
	isHead    bool // the request is a HEAD
}

// corpusRoute is a route of the gateway under test. The paths of all routes have the same length.
type corpusRoute struct {
	name, settings string
	// base starts the path that the upstream gets. prefix is the expected X-Forwarded-Prefix.
	base       string
	prefix     []string
	needsToken bool
	upstream   *rawUpstream
	client     *apiClient
	// identity has the identity headers that the gateway sends for the client.
	identity map[string][]string
	// incomplete counts the requests that the upstream got only in part. They may be recorded late.
	incomplete int
}

// These values mark what a client has forged. No upstream may get them in a request line or header.
const (
	forged   = "forged"
	forgedIP = "6.6.6.6"
)

// TestCorpusOfRequests checks that the gateway forwards only unambiguous requests, and no header that a client has forged.
func TestCorpusOfRequests(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	all := []*corpusRoute{
		{name: "plain", settings: "path: '/flat/{rest...}', strip: /flat, auth: none", prefix: []string{"/flat"}},
		{name: "streaming", settings: "path: '/flow/{rest...}', auth: none, streams: true", base: "/flow"},
		{name: "with a token", settings: "path: '/mine/{rest...}', rewrite: '/v2/{rest...}', auth: any", base: "/v2", needsToken: true},
	}
	text := "gateway:\n  routes:\n"
	for i, r := range all {
		r.upstream = newRawUpstream(t)
		text += "    - {name: r" + string(rune('0'+i)) + ", " + r.settings + ", upstreams: [{url: 'http://" + r.upstream.Addr().String() + "'}]}\n"
	}
	dir := t.TempDir()
	node := start(t, dir, "--config", writeConfig(t, dir, text))
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	names := make(map[string]bool)
	for _, c := range corpus() {
		require.False(t, names[c.name], "%s is there twice", c.name)
		names[c.name] = true
	}
	for _, r := range all {
		t.Run(r.name, func(t *testing.T) {
			r.client = ada
			r.recordIdentity(t, id)
			mayBreak := 0
			for _, c := range corpus() {
				t.Run(c.name, func(t *testing.T) { r.runCase(t, c) })
				if slices.ContainsFunc(c.statuses, func(code int) bool { return code == 400 || code == 499 }) {
					mayBreak++
				}
			}
			require.Empty(t, r.takeRequests(t), "what came late")
			require.LessOrEqual(t, r.incomplete, mayBreak)
		})
	}
	node.RequireOutputLacks("panic")
	t.Logf("%d cases on %d routes", len(names), len(all))
}

// recordIdentity sends a plain request, and records the identity headers that the gateway adds.
func (r *corpusRoute) recordIdentity(t *testing.T, id string) {
	t.Helper()
	c := r.dial(t)
	require.Equal(t, http.StatusOK, c.roundTrip(t, r.expand("GET {p}/hello HTTP/1.1\r\nHost: gw\r\n{a}\r\n"), "GET").StatusCode)
	got, junk := r.upstream.take()
	require.Empty(t, junk)
	require.Len(t, got, 1)
	r.identity = identityHeaders(got[0])
	if !r.needsToken {
		require.Empty(t, r.identity)
		return
	}
	require.Equal(t, []string{id}, r.identity["xholonsubject"])
}

var notAlphanumeric = regexp.MustCompile(`[^a-z0-9]`)

// normalizeHeaderName returns a header's name as the most lenient server would read it.
func normalizeHeaderName(name string) string {
	return notAlphanumeric.ReplaceAllString(strings.ToLower(name), "")
}

// identityHeaders returns the X-Holon headers of a request, however they are spelled.
func identityHeaders(k upstreamRequest) map[string][]string {
	who := make(map[string][]string)
	for _, line := range k.headerLines() {
		name, value, _ := strings.Cut(line, ":")
		if plain := normalizeHeaderName(name); strings.HasPrefix(plain, "xholon") {
			who[plain] = append(who[plain], strings.TrimSpace(value))
		}
	}
	return who
}

// expand replaces the placeholders {p} and {a}.
func (r *corpusRoute) expand(text string) string {
	path, _, _ := strings.Cut(r.settings, "/{")
	_, path, _ = strings.Cut(path, "'")
	line := ""
	if r.needsToken {
		line = "Authorization: Bearer " + r.client.token + "\r\n"
	}
	return strings.NewReplacer("{p}", path, "{a}", line).Replace(text)
}

// corpusConn is a client's connection.
type corpusConn struct {
	net.Conn
	in *bufio.Reader
}

func (r *corpusRoute) dial(t *testing.T) corpusConn {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(r.client.url, "http://"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(10*time.Second)))
	return corpusConn{c, bufio.NewReader(c)}
}

// read returns the next final response, or nil if the connection is closed.
func (c corpusConn) read(t *testing.T, method string) *http.Response {
	t.Helper()
	for {
		resp, err := http.ReadResponse(c.in, &http.Request{Method: method})
		if err != nil {
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "neither an answer nor an end")
			return nil
		}
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		resp.Body = io.NopCloser(strings.NewReader(string(body)))
		if resp.StatusCode >= 200 || resp.StatusCode == http.StatusSwitchingProtocols {
			return resp
		}
	}
}

func (c corpusConn) roundTrip(t *testing.T, raw, method string) *http.Response {
	t.Helper()
	_, err := io.WriteString(c, raw)
	require.NoError(t, err)
	resp := c.read(t, method)
	require.NotNil(t, resp)
	return resp
}

// runCase sends a case, and checks the responses and the requests that the upstream gets.
func (r *corpusRoute) runCase(t *testing.T, c corpusCase) {
	want, sent := c.statuses, c.forwarded
	if r.needsToken && c.authStatuses != nil {
		want, sent = c.authStatuses, c.authForwarded
	}
	require.Empty(t, r.takeRequests(t), "what came late")
	client := r.dial(t)
	method := map[bool]string{true: "HEAD", false: "GET"}[c.isHead]
	require.NoError(t, client.SetDeadline(time.Now().Add(5*time.Second)))
	_, err := io.WriteString(client, r.expand(c.raw))
	require.NoError(t, err)
	if c.halfClose {
		require.NoError(t, client.Conn.(*net.TCPConn).CloseWrite())
	}
	var got []int
	var ids []string
	for range want {
		resp := client.read(t, method)
		if resp == nil {
			break
		}
		got = append(got, resp.StatusCode)
		if resp.StatusCode == http.StatusOK {
			ids = append(ids, resp.Header.Get("X-Request-Id"))
		}
	}
	require.Equal(t, want, got, "statuses")
	r.checkNextRequest(t, client)

	// The upstream has one connection, so any smuggled request arrives before this one.
	require.Equal(t, http.StatusOK, r.dial(t).roundTrip(t, r.expand("GET {p}/last HTTP/1.1\r\nHost: gw\r\n{a}\r\n"), "GET").StatusCode)
	all := slices.DeleteFunc(r.takeRequests(t), func(k upstreamRequest) bool { return k.RequestURI == r.base+"/after" || k.RequestURI == r.base+"/last" })
	require.Len(t, all, len(sent), "there are other requests behind the gateway than before it: %v", all)
	for i, k := range all {
		require.Equal(t, r.base+sent[i], k.RequestURI)
		require.Equal(t, ids[i:i+1], k.headerValues("X-Request-Id"))
	}
	if c.body != "" {
		require.Equal(t, r.expand(c.body), all[0].body)
	}
}

// takeRequests checks all requests that the upstream has got since the last call, and returns the complete ones.
func (r *corpusRoute) takeRequests(t *testing.T) []upstreamRequest {
	t.Helper()
	all, junk := r.upstream.take()
	require.Empty(t, junk, "the upstream got what is no request")
	return slices.DeleteFunc(all, func(k upstreamRequest) bool {
		r.checkForwarded(t, k)
		if k.readErr != nil {
			r.incomplete++
		}
		return k.readErr != nil
	})
}

// checkNextRequest sends one more request on a connection. The connection must be closed, or return the response to exactly that
// request.
func (r *corpusRoute) checkNextRequest(t *testing.T, c corpusConn) {
	t.Helper()
	_, _ = io.WriteString(c, r.expand("GET {p}/after HTTP/1.1\r\nHost: gw\r\n{a}\r\n")) // it may be closed
	resp := c.read(t, "GET")
	if resp == nil {
		return
	}
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "what was asked before answers for what is asked now: %s", body)
	require.Equal(t, r.base+"/after", string(body))
}

// strippedHeaders are headers that the gateway must not forward from a client.
var strippedHeaders = []string{
	"Forwarded", "X-Real-IP", "X-Client-IP", "X-Cluster-Client-IP", "True-Client-IP", "CF-Connecting-IP", "X-Original-URL", "X-Rewrite-URL", "X-Original-Host",
	"X-HTTP-Method-Override", "X-HTTP-Method", "X-Method-Override", "X-Forwarded-Port", "X-Forwarded-Server", "X-Forwarded-Scheme", "X-Forwarded-Ssl",
	"X-Forwarded-User", "X-Remote-User", "X-User", "Proxy", "Proxy-Authorization", "Connection", "Proxy-Connection", "Keep-Alive",
	"Upgrade", "HTTP2-Settings", "Trailer", "X-Custom-Hop",
}

// checkForwarded checks the rules for every request that reaches an upstream.
func (r *corpusRoute) checkForwarded(t *testing.T, k upstreamRequest) {
	t.Helper()
	require.Len(t, k.headerValues("Host"), 1, "%q", k.head)
	require.Equal(t, r.upstream.Addr().String(), k.Host)
	require.LessOrEqual(t, len(k.headerValues("Content-Length"))+len(k.headerValues("Transfer-Encoding")), 1, "the body has two ends: %q", k.head)
	for _, encoding := range k.headerValues("Transfer-Encoding") {
		require.Equal(t, "chunked", encoding)
	}
	require.True(t, maps.EqualFunc(r.identity, identityHeaders(k), slices.Equal), "somebody else is introduced: %q", k.head)
	require.Equal(t, []string{"127.0.0.1"}, k.headerValues("X-Forwarded-For"))
	require.Equal(t, []string{"http"}, k.headerValues("X-Forwarded-Proto"))
	require.Len(t, k.headerValues("X-Forwarded-Host"), 1)
	require.Len(t, k.headerValues("X-Request-Id"), 1)
	require.Subset(t, []string{corpusTrace}, k.headerValues("Traceparent"), "this node keeps no traces of its own")
	require.Equal(t, r.prefix, k.headerValues("X-Forwarded-Prefix"))
	for _, line := range k.headerLines() {
		name, _, _ := strings.Cut(line, ":")
		name = strings.ReplaceAll(name, "_", "-") // as CGI reads it
		require.False(t, slices.ContainsFunc(strippedHeaders, func(n string) bool { return strings.EqualFold(n, name) }), "%q", line)
	}
	if r.needsToken {
		require.Empty(t, k.headerValues("Authorization"), "it is the gateway's")
	}
	require.NotContains(t, k.head, forged)
	require.NotContains(t, k.head, forgedIP)
	require.Empty(t, k.Trailer)
	require.NotContains(t, strings.ReplaceAll(k.head, "\r\n", ""), "\n", "a line ends otherwise than all others")
	if k.readErr != nil {
		require.True(t, errors.Is(k.readErr, io.ErrUnexpectedEOF) || errors.Is(k.readErr, io.EOF), "%v", k.readErr)
	}
	path, err := url.PathUnescape(k.URL.EscapedPath())
	require.NoError(t, err)
	require.NotContains(t, strings.Split(path, "/"), "..")
}

// upstreamRequest is a request as an upstream has read it from its connection.
type upstreamRequest struct {
	*http.Request
	// head is the raw request line and headers, and body the decoded body.
	head, body string
	// readErr is set if the body was incomplete.
	readErr error
}

// headerLines are the header lines of a request as they were sent.
func (k upstreamRequest) headerLines() []string {
	head, _, _ := strings.Cut(k.head, "\r\n\r\n")
	return strings.Split(head, "\r\n")[1:]
}

// headerValues returns the values of all lines with a name, in any case.
func (k upstreamRequest) headerValues(name string) (values []string) {
	for _, line := range k.headerLines() {
		if n, value, _ := strings.Cut(line, ":"); strings.EqualFold(n, name) {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// rawUpstream is a server that records the bytes of every request, and responds with the request's target.
type rawUpstream struct {
	net.Listener
	open sync.WaitGroup

	mu       sync.Mutex
	conns    []net.Conn
	requests []upstreamRequest
	// junk has the input that was not a request.
	junk []string
}

func newRawUpstream(t testing.TB) *rawUpstream {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	u := &rawUpstream{Listener: ln}
	u.open.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			u.mu.Lock()
			u.conns = append(u.conns, c)
			u.mu.Unlock()
			u.open.Go(func() { u.serve(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		u.mu.Lock()
		for _, c := range u.conns {
			_ = c.Close()
		}
		u.mu.Unlock()
		u.open.Wait()
	})
	return u
}

func (u *rawUpstream) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	var raw bytes.Buffer
	in := bufio.NewReader(io.TeeReader(c, &raw))
	at := func() int { return raw.Len() - in.Buffered() }
	for {
		began := at()
		r, err := http.ReadRequest(in)
		if err != nil {
			if text := raw.Bytes()[began:]; len(text) > 0 {
				u.record(nil, string(text))
			}
			return
		}
		k := upstreamRequest{Request: r, head: string(raw.Bytes()[began:at()])}
		if r.Header.Get("Expect") != "" {
			_, _ = io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		body, err := io.ReadAll(r.Body)
		k.body, k.readErr = string(body), err
		u.record(&k, "")
		if err != nil {
			return
		}
		answer := fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", len(r.RequestURI))
		if r.Method != http.MethodHead {
			answer += r.RequestURI
		}
		if _, err := io.WriteString(c, answer); err != nil || r.Close {
			return
		}
	}
}

func (u *rawUpstream) record(k *upstreamRequest, junk string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if k == nil {
		u.junk = append(u.junk, junk)
		return
	}
	u.requests = append(u.requests, *k)
}

// take returns and forgets everything that was recorded since the last call.
func (u *rawUpstream) take() (all []upstreamRequest, junk []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	all, junk = u.requests, u.junk
	u.requests, u.junk = nil, nil
	return all, junk
}
