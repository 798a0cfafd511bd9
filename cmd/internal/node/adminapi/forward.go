package adminapi

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

// forwarder passes an admin request to the node that it is meant for, and serves the requests that other nodes pass to this one.
type forwarder struct {
	node  string
	peers admin.Peers
	auth  *Auth
	// routes has only the routes that may be forwarded.
	routes *http.ServeMux
}

func (a *API) newForwarder() *forwarder {
	routes := http.NewServeMux()
	a.mountDesks(routes)
	return &forwarder{node: a.Node, peers: a.Fellows, auth: a.Auth, routes: routes}
}

// orderTimeout is how long another node has for what it is to do, which may be about many events.
const orderTimeout = 10 * time.Minute

// serveDesk passes a request on to the node that its path names.
func (f *forwarder) serveDesk(w http.ResponseWriter, r *http.Request) {
	by, trusted := f.auth.trusted(r)
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet // net/http leaves the body out
	}
	changes := method != http.MethodGet
	if changes && !trusted {
		web.WriteProblem(w, r, f.auth.refuse(r, r.URL.Path, by))
		return
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxOrder))
	if err != nil {
		web.WriteProblem(w, r, errUnreadableBody)
		return
	}
	name := r.PathValue("node")
	ask := admin.ForwardedRequest{Method: method, Path: "/" + r.PathValue("path"), Query: r.URL.RawQuery, Body: body, Requester: by}
	reply, err := f.desk(r.Context(), name, ask, trusted)
	if err != nil {
		web.WriteProblem(w, r, aboutNode(err))
		return
	}
	if changes && reply.Status == http.StatusOK && name != f.node { // whose log has it too
		f.auth.log.Info("operator's command done", telemetry.AuditKey, "verb", "verb", strings.TrimPrefix(ask.Path, "/"), "at", name, "order", brief(body), "by", by)
	}
	w.Header().Set("Content-Type", reply.ContentType)
	w.WriteHeader(reply.Status)
	_, _ = w.Write(reply.Body) // the client hung up: nobody is left to tell
}

// desk has the named node serve a request. It may be this node. If the other node refuses this node's commands, a GET is repeated
// without the token.
func (f *forwarder) desk(ctx context.Context, name string, ask admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
	if name == f.node {
		return f.ownDesk(ctx, ask, trusted)
	}
	ask.Requester += ", by way of node " + f.node
	patience := maxWait + admin.PeerTimeout // a tail waits for news
	if ask.Method != http.MethodGet {
		patience = orderTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if trusted {
		reply, err := f.peers.ForwardCommand(ctx, name, ask)
		if ask.Method != http.MethodGet || status.CodeOf(err) != status.PermissionDenied {
			return reply, err
		}
	}
	return f.peers.ForwardRead(ctx, name, ask)
}

// ownDesk answers what another node asks. Trusted requests are made for somebody who may change something there.
func (f *forwarder) ownDesk(ctx context.Context, r admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
	if r.Method != http.MethodGet && !trusted {
		return admin.ForwardedReply{}, status.New(status.PermissionDenied, "", "this may only be read")
	}
	at := url.URL{Scheme: "http", Host: "localhost", Path: r.Path, RawQuery: r.Query}
	req, err := http.NewRequestWithContext(ctx, r.Method, at.String(), bytes.NewReader(r.Body))
	if err != nil {
		return admin.ForwardedReply{}, status.New(status.Malformed, "", "%.64q is not a path of the admin port", r.Path)
	}
	req.Header.Set("User-Agent", r.Requester)
	if trusted {
		req.Header.Set("Authorization", "Bearer "+f.auth.folder.Token)
	}
	if _, known := f.routes.Handler(req); known == "" {
		return admin.ForwardedReply{}, status.New(status.NotFound, "",
			"%s /requests, /meter/samples, /routes, /canary, /events, /log-level, /restart and /moves, not for %s %.64q", admin.NotForwardablePrefix, r.Method, r.Path)
	}
	answer := &deskAnswer{header: make(http.Header), code: http.StatusOK}
	f.routes.ServeHTTP(answer, req)
	return admin.ForwardedReply{Status: answer.code, ContentType: answer.header.Get("Content-Type"), Body: answer.body.Bytes()}, nil
}

// deskAnswer keeps an answer on its way to another node.
type deskAnswer struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (a *deskAnswer) Header() http.Header { return a.header }

func (a *deskAnswer) WriteHeader(code int) { a.code = code }

func (a *deskAnswer) Write(p []byte) (int, error) { return a.body.Write(p) }

// tooOld reports whether another node failed a request because its release does not know the path.
func tooOld(err error) bool {
	e := status.From(err)
	return e != nil && (e.Code == status.Unimplemented || strings.HasPrefix(e.Message, admin.NotForwardablePrefix))
}

// aboutNode adds to the failure of a call to another node where its state can be seen.
func aboutNode(err error) error {
	if err == nil {
		return nil
	}
	e := status.From(err)
	if e.Details[status.DetailHint] == "" {
		e = e.With(status.DetailHint, "holon members lists the nodes and how they are")
	}
	return e
}
