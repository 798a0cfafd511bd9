package adminapi

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

// requestForwarder passes admin requests to other nodes, and serves the requests that other nodes pass to this node.
type requestForwarder struct {
	node  string
	peers admin.PeerClient
	auth  *Auth
	// routes has only the routes that may be forwarded.
	routes *http.ServeMux
}

func (a *API) newForwarder() *requestForwarder {
	f := &requestForwarder{node: a.Node, peers: a.Peers, auth: a.Auth, routes: http.NewServeMux()}
	a.mountForwardableRoutes(f.routes, f)
	return f
}

// forwardedCommandTimeout is the timeout of a forwarded command. It is long, because a command may change many events.
const forwardedCommandTimeout = 10 * time.Minute

// serveHTTP serves /nodes/{node}/{path...} by passing the request to that node.
func (f *requestForwarder) serveHTTP(w http.ResponseWriter, r *http.Request) {
	requester, trusted := f.auth.authenticate(r)
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet // net/http drops the body of the response
	}
	changes := method != http.MethodGet
	if changes && !trusted {
		web.WriteProblem(w, r, f.auth.refuseCommand(r, r.URL.Path, requester))
		return
	}
	body, err := readCommandBody(r)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	name := r.PathValue("node")
	req := admin.ForwardedRequest{Method: method, Path: "/" + r.PathValue("path"), Query: r.URL.RawQuery, Body: body, Requester: requester}
	reply, err := f.send(r.Context(), name, req, trusted)
	if err != nil {
		web.WriteProblem(w, r, addHintToListNodes(err))
		return
	}
	if changes && reply.Status == http.StatusOK && name != f.node { // the serving node writes its own audit record too
		order := truncateForLog(body)
		if req.Path == testRequestPath {
			order = redactTestRequest(body)
		}
		f.auth.log.Info("operator's command done", telemetry.AuditKey, "verb", "verb", strings.TrimPrefix(req.Path, "/"), "at", name, "order", order, "by", requester)
	}
	w.Header().Set("Content-Type", reply.ContentType)
	w.WriteHeader(reply.Status)
	_, _ = w.Write(reply.Body) // an error means that the client has disconnected
}

// send passes a request to the named node, which may be this node. trusted is true if the requester is authenticated.
//
// A peer refuses an authenticated request if this node has no right to command other nodes. If the refused request was a GET, it is
// sent again without authentication.
func (f *requestForwarder) send(ctx context.Context, node string, req admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
	if node == f.node {
		return f.serveLocally(ctx, req, trusted)
	}
	req.Requester += ", by way of node " + f.node
	timeout := maxTailWait + admin.PeerTimeout // /events/tail may wait for an event
	if req.Method != http.MethodGet {
		timeout = forwardedCommandTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if trusted {
		reply, err := f.peers.ForwardCommand(ctx, node, req)
		if req.Method != http.MethodGet || status.CodeOf(err) != status.PermissionDenied {
			return reply, err
		}
	}
	return f.peers.ForwardRead(ctx, node, req)
}

// serveLocally serves a request that was forwarded to this node. If trusted is true, the request is authenticated with this node's
// token. Otherwise only GET is allowed.
func (f *requestForwarder) serveLocally(ctx context.Context, r admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
	if r.Method != http.MethodGet && !trusted {
		return admin.ForwardedReply{}, status.New(status.PermissionDenied, "", "a request that another node forwards without a token can only read")
	}
	target := url.URL{Scheme: "http", Host: "localhost", Path: r.Path, RawQuery: r.Query}
	req, err := http.NewRequestWithContext(ctx, r.Method, target.String(), bytes.NewReader(r.Body))
	if err != nil {
		return admin.ForwardedReply{}, status.New(status.Malformed, "", "%.64q is not a path of the admin port", r.Path)
	}
	req.Header.Set("User-Agent", r.Requester)
	if trusted {
		req.Header.Set("Authorization", "Bearer "+f.auth.nodeDir.Token)
	}
	if _, pattern := f.routes.Handler(req); pattern == "" {
		return admin.ForwardedReply{}, status.New(status.NotFound, "",
			"%s /requests, /meter/samples, /routes, /canary, /events, /program, /schedules, /flows, /log-level, /restart, /try and /moves, not for %s %.64q", admin.NotForwardablePrefix, r.Method, r.Path)
	}
	recorder := &responseRecorder{header: make(http.Header), code: http.StatusOK}
	f.routes.ServeHTTP(recorder, req)
	return admin.ForwardedReply{Status: recorder.code, ContentType: recorder.header.Get("Content-Type"), Body: recorder.body.Bytes()}, nil
}

// responseRecorder is an http.ResponseWriter that buffers the response, so that it can be returned to another node.
type responseRecorder struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (r *responseRecorder) Header() http.Header { return r.header }

func (r *responseRecorder) WriteHeader(code int) { r.code = code }

func (r *responseRecorder) Write(p []byte) (int, error) { return r.body.Write(p) }

// addHintToListNodes adds a hint to the error of a call to another node: run `holon members` to see the nodes' states. An existing hint
// is kept.
func addHintToListNodes(err error) error {
	if err == nil {
		return nil
	}
	e := status.From(err)
	if e.Details[status.DetailHint] == "" {
		e = e.With(status.DetailHint, "holon members lists the nodes and their states")
	}
	return e
}
