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

// What a node knows alone, its requests, routes, events and the level of its log, can be asked of every node of the cluster: at /nodes/NODE/
// stand the same paths as on that node's own admin port, with the same protection.

// mountDesks adds what other nodes may ask on behalf of their operators. Nothing else is ever answered to them in this way.
func (a *API) mountDesks(mux *http.ServeMux) {
	mux.HandleFunc("GET /requests", told(a.Gateway.listRequests))
	mux.HandleFunc("GET "+samplesPath, a.Gateway.serveSamples)
	mux.HandleFunc("GET /routes", told(a.Gateway.listRoutes))
	mux.HandleFunc("GET /routes/match", told(a.Gateway.matchRoute))
	mux.HandleFunc("POST /routes/reload", a.Auth.verb("routes reload", a.Gateway.reloadVerb))
	mux.HandleFunc("GET /canary", told(a.Canary.listGuards))
	mux.HandleFunc("POST /canary/retry", a.Auth.verb("canary retry", ordered(a.Canary.retry)))
	mux.HandleFunc("GET /log-level", a.Level.showLevel)
	mux.HandleFunc("POST /log-level", a.Auth.verb("log-level", ordered(a.Level.changeLevel)))
	mux.HandleFunc("POST /restart", a.Auth.verb("restart", ordered(a.Restart.restart)))
	a.Events.mountEvents(mux)
	a.Moves.mountMoves(mux, a.Auth)
}

// ownDesk answers what another node asks. Trusted requests are made for somebody who may change something there.
func (a *API) ownDesk(ctx context.Context, r admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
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
		req.Header.Set("Authorization", "Bearer "+a.Auth.folder.Token)
	}
	mux := http.NewServeMux()
	a.mountDesks(mux)
	if _, known := mux.Handler(req); known == "" {
		return admin.ForwardedReply{}, status.New(status.NotFound, "",
			"%s /requests, /meter/samples, /routes, /canary, /events, /log-level, /restart and /moves, not for %s %.64q", admin.NotForwardablePrefix, r.Method, r.Path)
	}
	answer := &deskAnswer{header: make(http.Header), code: http.StatusOK}
	mux.ServeHTTP(answer, req)
	return admin.ForwardedReply{Status: answer.code, ContentType: answer.header.Get("Content-Type"), Body: answer.body.Bytes()}, nil
}

// deskAnswer keeps an answer on its way to another node.
type deskAnswer struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (a *deskAnswer) Header() http.Header         { return a.header }
func (a *deskAnswer) WriteHeader(code int)        { a.code = code }
func (a *deskAnswer) Write(p []byte) (int, error) { return a.body.Write(p) }

// orderTimeout is how long another node has for what it is to do, which may be about many events.
const orderTimeout = 10 * time.Minute

// serveDesk passes a request on to the node that its path names.
func (a *API) serveDesk(w http.ResponseWriter, r *http.Request) {
	by, trusted := a.Auth.trusted(r)
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet // net/http leaves the body out
	}
	changes := method != http.MethodGet
	if changes && !trusted {
		a.Log.Warn("operator's command refused: wrong token", telemetry.AuditKey, "refusal", "verb", r.URL.Path, "by", by)
		web.WriteProblem(w, r, a.Auth.untrusted(r))
		return
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxOrder))
	if err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body could not be read"))
		return
	}
	name := r.PathValue("node")
	ask := admin.ForwardedRequest{Method: method, Path: "/" + r.PathValue("path"), Query: r.URL.RawQuery, Body: body, Requester: by}
	reply, err := a.desk(r.Context(), name, ask, trusted)
	if err != nil {
		web.WriteProblem(w, r, aboutNode(err))
		return
	}
	if changes && reply.Status == http.StatusOK && name != a.Node { // whose log has it too
		a.Log.Info("operator's command done", telemetry.AuditKey, "verb", "verb", strings.TrimPrefix(ask.Path, "/"), "at", name, "order", brief(body), "by", by)
	}
	w.Header().Set("Content-Type", reply.ContentType)
	w.WriteHeader(reply.Status)
	_, _ = w.Write(reply.Body) // the client hung up: nobody is left to tell
}

// desk has the node of that name answer a request, this one or another.
func (a *API) desk(ctx context.Context, name string, ask admin.ForwardedRequest, trusted bool) (admin.ForwardedReply, error) {
	if name == a.Node {
		return a.ownDesk(ctx, ask, trusted)
	}
	ask.Requester += ", by way of node " + a.Node
	return a.askDesk(ctx, name, ask, trusted)
}

// askDesk asks another node. Where this one may not command others, it reads as somebody without a token does.
func (a *API) askDesk(ctx context.Context, name string, ask admin.ForwardedRequest, trusted bool) (reply admin.ForwardedReply, err error) {
	patience := maxWait + admin.PeerTimeout // a tail waits for news
	if ask.Method != http.MethodGet {
		patience = orderTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if trusted {
		reply, err = a.Fellows.ForwardCommand(ctx, name, ask)
		if ask.Method != http.MethodGet || status.CodeOf(err) != status.PermissionDenied {
			return reply, err
		}
	}
	return a.Fellows.ForwardRead(ctx, name, ask)
}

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
