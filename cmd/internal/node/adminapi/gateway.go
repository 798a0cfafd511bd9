package adminapi

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/node/timeline"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/gateway/runtime/edge"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
)

// GatewayHandler shows and reloads the routes of a node's gateway, and sends test requests.
type GatewayHandler struct {
	Settings *settings.Settings
	// API, Routes and Recorder are nil if this node does not run the gateway.
	API      *httpapi.API
	Routes   *edge.Routes
	Recorder *httpapi.Recorder
	// Timelines keeps each test request, so that the console can show it later.
	Timelines *timeline.Store
	Guards    *balance.Guards
	Public    *ports.PublicPort
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	Log   *slog.Logger

	reloadMu sync.Mutex
}

var errNoGateway = status.New(status.NotFound, "no_gateway", "this node runs no gateway, so it has no routes")

func (h *GatewayHandler) listRoutes(*http.Request) (any, error) {
	if h.Routes == nil {
		return nil, errNoGateway
	}
	return admin.RouteList{Items: h.Routes.List(), Crowds: h.Routes.Crowds(), Pulled: admin.ListPulledCanaryVersions(h.Guards.States())}, nil
}

// matchRoute serves GET /routes/match. It returns the route that would serve the given method, host and path.
func (h *GatewayHandler) matchRoute(r *http.Request) (any, error) {
	if h.Routes == nil {
		return nil, errNoGateway
	}
	var method, host, path string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"method": &method, "host": &host, "path": &path}); err != nil {
		return nil, err
	}
	return admin.RouteMatch{Route: h.Routes.Find(method, host, path)}, nil
}

// handleReload reloads the gateway's routes from the configuration. It serves POST /routes/reload.
func (h *GatewayHandler) handleReload(context.Context, []byte) (any, error) { return h.reloadRoutes() }

// reloadRoutes rereads the configuration from the same sources as at the node's start, and applies its routes and rate limits to the
// gateway.
func (h *GatewayHandler) reloadRoutes() (any, error) {
	if h.Routes == nil {
		return nil, errNoGateway
	}
	h.reloadMu.Lock() // keep two reloads from interleaving
	defer h.reloadMu.Unlock()
	s, err := settings.LoadFrom(h.Settings.Program, h.Settings.Sources)
	if err == nil && h.Settings.UsesConfigFileValues() && !s.UsesConfigFileValues() {
		err = errors.New("the configuration file is missing or empty, but had settings when the node started: perhaps it is being written now")
	}
	if err == nil {
		var d edge.Diff
		if d, err = h.Routes.Reload(s.Sections["gateway"].(*gatewayfx.Settings).Routing()); err == nil {
			h.Log.Info("routes reloaded", "added", d.Added, "removed", d.Removed, "changed", d.Changed, "same", d.Same)
			for _, w := range d.Warnings {
				h.Log.Warn("check the configuration", "warning", w)
			}
			return d, nil
		}
	}
	return nil, status.New(status.Invalid, "routes_refused", "nothing was changed: %s", strings.TrimSpace(err.Error()))
}

// ReloadOnSignal reloads the routes after SIGHUP. It logs a failure, because there is no client to return it to.
func (h *GatewayHandler) ReloadOnSignal() {
	if _, err := h.reloadRoutes(); err != nil {
		h.Log.Warn("routes not reloaded", "err", err)
	}
}

const (
	// testRequestPath is the admin route that sends a test request.
	testRequestPath = "/try"
	// maxTryBodyBytes limits how much of the response to a test request is returned to the operator.
	maxTryBodyBytes = 256 << 10
	// recordTimeout limits the wait for the gateway to log a test request, after its response has arrived.
	recordTimeout = 2 * time.Second
)

// redactTestRequest returns only the method and path for the audit log. The headers may hold a token, and the body a password.
func redactTestRequest(body []byte) string {
	var r admin.GatewayTestRequest
	_ = json.Unmarshal(body, &r) // the command has already decoded this body
	path, _, _ := strings.Cut(r.Path, "?")
	return truncateForLog([]byte(r.Method + " " + path))
}

// sendTestRequest sends a test request to this node's own public port, so that it takes the same path as a client's request.
func (h *GatewayHandler) sendTestRequest(ctx context.Context, r admin.GatewayTestRequest) (any, error) {
	if h.Recorder == nil {
		return nil, status.New(status.NotFound, "no_gateway", "this node runs no gateway, so it gets no requests").
			With(status.DetailHint, "send it to a node that runs one: POST /nodes/NAME/try")
	}
	if h.Public.KeepClosed {
		return nil, status.New(status.Conflict, "no_public_port", "this node gets its requests from the application's own HTTP server").
			With(status.DetailHint, "send the request to that server, or give the node a port with the setting http.addr")
	}
	address := h.Public.Addr()
	if !h.Ready() || address == "" {
		return nil, errNotReady
	}
	to, err := url.ParseRequestURI(r.Path)
	if err != nil || to.IsAbs() || to.Host != "" {
		return nil, status.New(status.Invalid, "", "path must begin with a slash, such as /orders, not %.64q", r.Path)
	}
	to.Scheme, to.Host = h.Public.Scheme(), "localhost"
	ctx, cancel := context.WithTimeout(ctx, h.Public.Limits().RequestTimeout+recordTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.Method, to.String(), strings.NewReader(r.Body))
	if err != nil {
		return nil, status.New(status.Invalid, "", "%v", err)
	}
	for name, value := range r.Headers {
		req.Header.Set(name, value)
		if http.CanonicalHeaderKey(name) == "Host" {
			req.Host = value
		}
	}
	traceID := setNewTraceID(req.Header)
	recorded, stop := h.Recorder.Await(traceID)
	defer stop()
	client := http.Client{Transport: fixedAddressTransport(address), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer client.CloseIdleConnections()
	resp, err := client.Do(req)
	if err != nil {
		return nil, explainTestRequestError(ctx, err)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTryBodyBytes+1))
	out := admin.GatewayTestReply{Status: resp.StatusCode, Headers: resp.Header, Truncated: err != nil || len(body) > maxTryBodyBytes}
	out.Body = strings.ToValidUTF8(string(body[:min(len(body), maxTryBodyBytes)]), "\uFFFD")
	_ = resp.Body.Close() // closing also ends an endless stream
	select {
	case record := <-recorded:
		out.Request = &record
		h.Timelines.AddTestRequest(record)
	case <-time.After(recordTimeout):
	case <-ctx.Done():
	}
	return out, nil
}

// setNewTraceID gives a test request a new trace ID. The ID is used to find what the gateway logged about that request.
func setNewTraceID(h http.Header) (traceID string) {
	var ids [24]byte
	_, _ = rand.Read(ids[:]) // crypto/rand.Read never fails
	traceID = hex.EncodeToString(ids[:16])
	h.Set("Traceparent", "00-"+traceID+"-"+hex.EncodeToString(ids[16:])+"-01")
	return traceID
}

// fixedAddressTransport returns a transport that always dials the given address, whatever host the request names.
func fixedAddressTransport(address string) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if terminal.IsSocketPath(address) {
				return new(net.Dialer).DialContext(ctx, "unix", address)
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // the server is this process, and its certificate does not name localhost
	}
}

// explainTestRequestError converts the error of a test request into an error for the operator.
func explainTestRequestError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.New(status.DeadlineExceeded, "", "the request timed out")
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	return status.New(status.Invalid, "", "the request could not be sent: %v", err)
}
