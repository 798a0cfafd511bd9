package modules

import (
	"errors"
	"net/http"
	"time"

	"github.com/Masterminds/semver/v3"
	"go.uber.org/fx"

	"holon/transport/contract"
	"holon/transport/web"
)

// HTTP describes a plain http.Handler for [FromHTTP]. A gateway sends the handler all requests whose paths begin with Prefix. It calls
// the handler directly if the module runs on its own node, and otherwise forwards the request to a node that runs the module. Package
// holon/transport/adapter describes the requests that the handler gets and the responses that it may send.
type HTTP struct {
	// Name is the module's name. About describes in one sentence what the module is for.
	Name, About string
	// Version is the application's semantic version, such as 1.4.2. Every instance reports it.
	Version string
	// Prefix is the beginning of the handler's paths, such as /shop/. It must begin and end with a slash, and no other module may have
	// routes below it. With the prefix /, the handler gets all requests that match no other module. Strip removes the prefix from the
	// path before the handler is called, and passes the prefix in the header X-Forwarded-Prefix.
	Prefix string
	Strip  bool
	// Health is the path of the handler's health check, in the form in which the handler receives it. A GET of that path must return a
	// status below 400 while the handler works. While the check fails, the node is not ready, and its instance of the module is chosen
	// last. If Health is empty, the handler always counts as healthy.
	Health string
	// Access says who may send requests to the handler: web.SignedIn, the default, or web.Public. With SignedIn, X-Holon-Subject and
	// other headers identify the user, and an API key needs a scope such as module:NAME. A public handler gets no identity headers.
	//
	// ForwardToken passes the client's Authorization header on to the handler, after the gateway has checked it. A public handler
	// always gets that header.
	Access       web.Access
	ForwardToken bool
	// Timeout limits how long the handler may send nothing, before or during a response. Zero means the setting
	// gateway.request_timeout. MaxBody limits the size of a request body in bytes. Zero means the setting gateway.max_upload.
	Timeout time.Duration
	MaxBody int64
	// Streams allows bodies that are forwarded piece by piece and may never end, such as server-sent events.
	//
	// Upgrades lets clients switch to another protocol, such as WebSocket.
	//
	// Streams and WebSockets end when the handler's node or the gateway begins to stop.
	Streams, Upgrades bool
	// PassHeaders names headers that may reach the handler although a client could forge them, such as X-HTTP-Method-Override, X-User
	// or X-Real-IP. If such a header is not listed, the gateway rejects the request or removes the header.
	PassHeaders []string
	// RawPaths lets paths with %2F, //, backslashes or twice-encoded slashes reach the handler as they were sent. By default, the
	// gateway rejects or redirects them.
	RawPaths bool
	// KeepRedirects stops the gateway from rewriting the headers Location, Content-Location and Refresh. By default, if the gateway
	// strips the Prefix /shop/, it turns a redirect to /cart into /shop/cart. Paths that belong to other modules and routes are never
	// rewritten.
	KeepRedirects bool
	// Needs is as in [Module]. The modules whose clients the Handler constructor takes need not be listed.
	Needs []string
	// Handler is an fx constructor that returns an http.Handler, and may also return an error: func() http.Handler, or func(user.Service,
	// *slog.Logger) (http.Handler, error). The handler calls other modules under its own module's name.
	Handler any
}

// FromHTTP makes a module from an http.Handler. Add further parts with [Module.With], for example [Database] or [Job].
//
// The gateway routes, limits, drains and traces the module like any other. While no node runs the module, requests wait a short time for
// a node, as calls do. An item of gateway.routes with "service: NAME" gives the module a further route with its own settings.
//
// # Streaming events
//
// To stream events to clients, set Streams, and let the Handler constructor take an *events.Feed. The handler then calls
//
//	feed.Serve(web.OpenStream(w, r, "text/event-stream"), view)
//
// where the function view chooses what this client may see. Provide the feed and its watchers like this:
//
//	m.Watches = []contract.AnyTopic{order.WasCreated}
//	m.Offer = fx.Options(m.Offer, modules.Watches(func() (*events.Feed[order.Order], []events.Watcher) {
//		feed := new(events.Feed[order.Order])
//		return feed, feed.Watch(order.WasCreated)
//	}))
func FromHTTP(h HTTP) Module {
	major := 0
	if v, err := semver.StrictNewVersion(h.Version); err == nil {
		major = int(v.Major())
	}
	return Module{
		Name: h.Name, About: h.About, Contract: contract.Contract{Module: h.Name, Major: major}, Needs: h.Needs, HTTP: &h,
		Offer: fx.Options(
			fx.Provide(fx.Annotate(h.Handler, fx.As(new(http.Handler))), fx.Private),
			provideToGroup("handlers", func(middleware moduleMiddleware, handler http.Handler) (moduleHandler, error) {
				if handler == nil {
					return moduleHandler{}, errors.New("its Handler constructor has returned nil: return a handler, or an error")
				}
				handler, err := middleware.wrapHandler(handler)
				return moduleHandler{string(middleware.Name), handler}, err
			}),
		),
	}
}
