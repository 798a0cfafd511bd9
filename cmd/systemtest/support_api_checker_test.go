package systemtest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal"
)

// operation is a route as the OpenAPI document describes it.
type operation struct {
	id, method, path  string
	codes             []int
	secured, hasBody  bool
	hasIdempotencyKey bool
}

// parseOperations returns the operations of an OpenAPI document, sorted by id.
func parseOperations(t *testing.T, document []byte) []operation {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string                `json:"operationId"`
			Responses   map[string]any        `json:"responses"`
			Security    []map[string][]string `json:"security"`
			RequestBody any                   `json:"requestBody"`
			Parameters  []struct{ Name string }
		} `json:"paths"`
	}
	require.NoError(t, json.Unmarshal(document, &doc))
	var out []operation
	for path, methods := range doc.Paths {
		for method, o := range methods {
			op := operation{id: o.OperationID, method: strings.ToUpper(method), path: path, hasBody: o.RequestBody != nil}
			// An empty requirement makes the token optional.
			op.secured = len(o.Security) > 0 && !slices.ContainsFunc(o.Security, func(r map[string][]string) bool { return len(r) == 0 })
			for _, p := range o.Parameters {
				op.hasIdempotencyKey = op.hasIdempotencyKey || p.Name == "Idempotency-Key"
			}
			for text := range o.Responses {
				code, err := strconv.Atoi(text)
				require.NoError(t, err, "%s documents the answer %q", op.id, text)
				op.codes = append(op.codes, code)
			}
			slices.Sort(op.codes)
			out = append(out, op)
		}
	}
	slices.SortFunc(out, func(x, y operation) int { return strings.Compare(x.id, y.id) })
	return out
}

// apiChecker sends requests to a handler, and checks their status codes against the OpenAPI document. It records the codes that each
// operation has returned.
type apiChecker struct {
	t       *testing.T
	handler http.Handler
	ops     []operation
	seen    map[string]map[int]bool
	// onResponse, if set, is called with every response.
	onResponse func(apiRequest, *httptest.ResponseRecorder)
}

var (
	pathParameter   = regexp.MustCompile(`\{[^}]+\}`)
	operatorCommand = regexp.MustCompile(`\bholon (` + strings.Join(terminal.BuiltInCommands, "|") + `)\b`)
)

func newAPIChecker(t *testing.T, ops []operation) *apiChecker {
	c := &apiChecker{t: t, ops: ops, seen: make(map[string]map[int]bool)}
	for _, op := range ops {
		c.seen[op.id] = make(map[int]bool)
	}
	return c
}

// apiRequest is a request for apiChecker. A nil body means none.
type apiRequest struct {
	method, path, token string
	body                io.Reader
	headers             []string
}

// send sends a request, records its status, and requires that the status is documented. An error must suggest no operator's command.
func (c *apiChecker) send(r apiRequest) *httptest.ResponseRecorder {
	c.t.Helper()
	hr := httptest.NewRequestWithContext(c.t.Context(), r.method, r.path, r.body)
	if r.body != nil {
		hr.Header.Set("Content-Type", "application/json")
	}
	if r.token != "" {
		hr.Header.Set("Authorization", "Bearer "+r.token)
	}
	for i := 0; i < len(r.headers); i += 2 {
		hr.Header.Set(r.headers[i], r.headers[i+1])
	}
	w := httptest.NewRecorder()
	c.handler.ServeHTTP(w, hr)
	op := c.findOperation(r.method, hr.URL.Path)
	c.seen[op.id][w.Code] = true
	require.Contains(c.t, op.codes, w.Code, "%s answers what its document does not say: %s", op.id, w.Body)
	if w.Code >= http.StatusBadRequest {
		require.NotRegexp(c.t, operatorCommand, w.Body.String(), "%s shows an operator's command to its client", op.id)
	}
	if c.onResponse != nil {
		c.onResponse(r, w)
	}
	return w
}

// expect is send with a required status.
func (c *apiChecker) expect(code int, r apiRequest) *httptest.ResponseRecorder {
	c.t.Helper()
	w := c.send(r)
	require.Equal(c.t, code, w.Code, "%s %s: %s", r.method, r.path, w.Body)
	return w
}

func (c *apiChecker) findOperation(method, path string) operation {
	c.t.Helper()
	// A literal segment wins over a parameter, as it does in the mux.
	best := -1
	for i, op := range c.ops {
		pattern := "^" + pathParameter.ReplaceAllString(strings.ReplaceAll(op.path, ".", `\.`), "[^/]+") + "$"
		if op.method == method && regexp.MustCompile(pattern).MatchString(path) && (best < 0 || !strings.Contains(op.path, "{")) {
			best = i
		}
	}
	require.GreaterOrEqual(c.t, best, 0, "%s %s is no operation of the document", method, path)
	return c.ops[best]
}

// requireAllCodesSeen fails the test for a documented status code that no request has produced.
func (c *apiChecker) requireAllCodesSeen() { c.requireCodesSeenExcept() }

// requireCodesSeenExcept is requireAllCodesSeen without these codes.
func (c *apiChecker) requireCodesSeenExcept(codes ...int) {
	c.t.Helper()
	for _, op := range c.ops {
		for _, code := range op.codes {
			if slices.Contains(codes, code) || slices.Contains(codesTestedElsewhere[op.id], code) {
				continue
			}
			require.True(c.t, c.seen[op.id][code], "%s documents %d and no test produces it", op.id, code)
		}
	}
}

// brokenBody is a request body whose Read fails, as on a broken connection.
type brokenBody struct{}

func (brokenBody) Read([]byte) (int, error) { return 0, errors.New("connection reset") }

// forwardingHandler is a handler that forwards requests to a node's public API over the network.
type forwardingHandler struct {
	base   string
	client *http.Client
}

func (f forwardingHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		f.sendBrokenBody(w, r)
		return
	}
	out, err := http.NewRequestWithContext(r.Context(), r.Method, f.base+r.URL.RequestURI(), bytes.NewReader(raw))
	if err != nil {
		panic(err)
	}
	out.Header = r.Header
	resp, err := f.client.Do(out)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		_, _ = fmt.Fprint(w, err) // w is a recorder
		return
	}
	copyResponse(w, resp)
}

func copyResponse(w http.ResponseWriter, resp *http.Response) {
	defer resp.Body.Close()
	for name, values := range resp.Header {
		w.Header()[name] = values
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // w is a recorder
}

// sendBrokenBody sends the request with a body whose chunked encoding is invalid.
func (f forwardingHandler) sendBrokenBody(w http.ResponseWriter, r *http.Request) {
	conn, err := net.Dial("tcp", strings.TrimPrefix(f.base, "http://"))
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n", r.Method, r.URL.RequestURI())
	_ = r.Header.Write(conn) // a failed write shows in the response
	fmt.Fprint(conn, "\r\nno chunk\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		panic(err)
	}
	copyResponse(w, resp)
}
