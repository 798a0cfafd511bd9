package systemtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// schemathesisConfig selects the checks, which fail for a status of 500 or more, and for a response that differs from the OpenAPI document.
// It also keeps Schemathesis from signing in by itself, and from following a redirect to another server.
const schemathesisConfig = `
checks.enabled = false
checks.not_a_server_error.enabled = true
checks.status_code_conformance.enabled = true
checks.content_type_conformance.enabled = true
checks.response_headers_conformance.enabled = true
checks.response_schema_conformance.enabled = true
auth.auto-signup = false
max-redirects = 0
max-stream-events = 1
request-timeout = 60
suppress-health-check = ["all"]
generation.database = "none"
generation.no-shrink = true
`

// schemathesisRun tests a node's API with requests that Schemathesis generates from its OpenAPI document.
type schemathesisRun struct {
	node *process
	// signUp returns an access token. It is called again whenever a generated request has ended the session.
	signUp func() (token string, err error)
	// config is added to schemathesisConfig.
	config string
	// isThorough adds more random requests, and sequences of requests.
	isThorough bool
}

// run fails the test if a check fails. It returns the IDs of the operations that have responded with 2xx.
func (r schemathesisRun) run(t *testing.T) (succeeded []string) {
	t.Helper()
	document := (&apiClient{t: t, url: r.node.URL}).expect(200, "GET", "/openapi.json", "").body
	proxy := startFuzzingProxy(t, r.node.URL, parseOperations(t, document), r.signUp)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.json"), document, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "schemathesis.toml"), []byte(schemathesisConfig+r.config), 0o600))

	command := exec.CommandContext(t.Context(), "schemathesis", "run", "openapi.json", "--url", proxy.server.URL, "--no-color",
		"--seed", cmp.Or(os.Getenv("HOLON_TEST_SCHEMATHESIS_SEED"), "1"))
	if r.isThorough {
		command.Args = append(command.Args, "--max-examples", "50")
	} else {
		command.Args = append(command.Args, "--max-examples", "5", "--phases", "coverage,fuzzing")
	}
	command.Dir = dir
	command.Env = append(os.Environ(), "no_proxy=127.0.0.1")
	out, err := command.CombinedOutput()
	require.NoError(t, err, "%v:\n%s", command.Args, out)
	t.Logf("%s\nThese operations have succeeded: %v", out, proxy.succeededOperations())
	return proxy.succeededOperations()
}

// fuzzingProxy stands between Schemathesis and a node. It signs each request in, keeps the node from connecting to a generated address, and
// records which operations succeed.
type fuzzingProxy struct {
	server  *httptest.Server
	nodeURL string
	forward *httputil.ReverseProxy
	// instance is the server that every registration of a service instance gets as its address.
	instance *httptest.Server
	// operations finds the pattern of a request's operation, and idByPattern the operation's ID.
	operations  *http.ServeMux
	idByPattern map[string]string
	signUp      func() (token string, err error)

	mu           sync.Mutex
	token        string
	hasSucceeded map[string]bool
}

func startFuzzingProxy(t *testing.T, nodeURL string, operations []operation, signUp func() (string, error)) *fuzzingProxy {
	t.Helper()
	target, err := url.Parse(nodeURL)
	require.NoError(t, err)
	token, err := signUp()
	require.NoError(t, err)
	p := &fuzzingProxy{nodeURL: nodeURL, operations: http.NewServeMux(), idByPattern: make(map[string]string), signUp: signUp, token: token,
		hasSucceeded: make(map[string]bool)}
	for _, op := range operations {
		p.operations.Handle(op.method+" "+op.path, http.NotFoundHandler())
		p.idByPattern[op.method+" "+op.path] = op.id
	}
	transport := &http.Transport{DisableCompression: true}
	p.forward = &httputil.ReverseProxy{Transport: transport, ModifyResponse: p.recordResponse, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.URL.RawQuery = r.In.URL.RawQuery // with the malformed parameters, which ReverseProxy has dropped
	}}
	p.instance = httptest.NewServer(http.NotFoundHandler())
	p.server = httptest.NewServer(p)
	t.Cleanup(func() {
		p.server.Close()
		p.instance.Close()
		transport.CloseIdleConnections()
	})
	return p
}

func (p *fuzzingProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	if strings.HasPrefix(r.URL.Path, "/registry/") {
		body = withAddress(body, p.instance.Listener.Addr().String())
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	p.mu.Lock()
	r.Header.Set("Authorization", "Bearer "+p.token)
	p.mu.Unlock()
	p.forward.ServeHTTP(w, r)
}

// withAddress replaces the address in the registration of an instance, because the registry sends health checks to it.
func withAddress(body []byte, address string) []byte {
	var members map[string]json.RawMessage
	if json.Unmarshal(body, &members) != nil || members["address"] == nil {
		return bytes.ReplaceAll(body, []byte("address"), []byte("other"))
	}
	members["address"] = fmt.Appendf(nil, "%q", address)
	body, _ = json.Marshal(members) // each member was decoded as JSON
	return body
}

// recordResponse notes whether the operation has succeeded, and replaces an account whose session has ended.
func (p *fuzzingProxy) recordResponse(response *http.Response) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, pattern := p.operations.Handler(response.Request)
	if id, ok := p.idByPattern[pattern]; ok && response.StatusCode/100 == 2 {
		p.hasSucceeded[id] = true
	}
	if strings.Contains(response.Header.Get("WWW-Authenticate"), "invalid_token") {
		p.token, err = p.signUp()
	}
	return err
}

func (p *fuzzingProxy) succeededOperations() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.hasSucceeded))
}
