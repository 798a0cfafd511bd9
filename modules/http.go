package modules

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// Routes gives the module typed HTTP routes. The function addRoutes takes a *web.API, and adds the routes to it with web.Add. It runs on
// the gateway's node, so its other parameters can only be clients, such as the module's own Service, and its [Settings] and [Feed].
func Routes(addRoutes any) Option {
	return func(m kernel.Module) kernel.Module {
		surface, ok := wiring.Inject(addRoutes, []reflect.Type{reflect.TypeFor[*web.API]()}, nil, func(call wiring.Call) httpapi.Surface {
			return httpapi.Surface{Module: m.Name, Routes: func(a *web.API) { call(reflect.ValueOf(a)) }}
		})
		if !ok {
			return withError(m, "modules.Routes takes a function such as func(*web.API, Service), not a %T", addRoutes)
		}
		m.Routes = wiring.List(m.Routes, wiring.Contribute(kernel.Routes, surface))
		return m
	}
}

// HTTP describes a plain http.Handler for [Handler]. A gateway sends the handler all requests whose paths begin with Prefix. It calls
// the handler directly if the module runs on its own node, and otherwise forwards the request to a node that runs the module. Package
// holon/transport/runtime/http/adapter describes the requests that the handler gets and the responses that it may send.
type HTTP struct {
	// Version is the application's semantic version, such as 1.4.2. Every instance reports it. The default is the contract's Major,
	// as in 1.0.0.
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
	// other headers identify the user, and an API key needs a scope such as module:NAME. A public handler gets them only from
	// gatewayfx.Options.Identify. A browser's CORS preflight request has no user, so only a public handler gets it: see the setting
	// gateway.cors.
	//
	// ForwardToken passes the client's Authorization header on to the handler, after the gateway has checked it. A public handler
	// always gets that header.
	Access       web.Access
	ForwardToken bool
	// Tenant is like that of a [web.Route], and applies to every request that reaches the handler. Any Param stands for the first segment
	// after Prefix, which stays in the path.
	Tenant contract.TenantRule
	// Timeout limits how long the handler may send nothing, before or during a response. Zero means the setting
	// gateway.request_timeout. MaxBody limits the size of a request body in bytes. Zero means the setting gateway.max_upload.
	Timeout time.Duration
	MaxBody int64
	// MaxRequests limits the requests that the handler runs at once on a node, including streams and WebSockets. Further requests go
	// to another node, or get 503. Zero means 4096.
	MaxRequests int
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
	// AsSent is for an application that has run without holon. The handler gets each request as the client has sent it, and is itself
	// in charge of headers that a client could forge, such as X-Forwarded-For. Only X-Holon- headers are removed.
	//
	// AsSent includes Upgrades, RawPaths and ForwardToken, and a zero Timeout, MaxBody or MaxRequests then means no limit. With the
	// Prefix /, the handler also gets the gateway's own paths, such as /health.
	AsSent bool
	// GRPC lists the full names of the services that the handler serves by gRPC, gRPC-Web or Connect, such as "helloworld.Greeter". The
	// handler gets their paths too, so Prefix may be empty. A *grpc.Server is an http.Handler. Timeout does not apply to calls,
	// and MaxBody limits each message of a client's stream.
	GRPC []string
	// Handler is a constructor that returns an http.Handler, and may also return an error: func() http.Handler, or func(user.Service,
	// *slog.Logger) (http.Handler, error). The handler calls other modules under its own module's name.
	Handler any
}

// Handler makes the module serve a plain http.Handler, on the nodes that run the module.
//
// The gateway routes, limits, drains and traces the module like any other. While no node runs the module, requests wait a short time for
// a node, as calls do. An item of gateway.routes with "service: NAME" gives the module a further route with its own settings.
//
// To stream events to clients, set Streams, and let the handler's constructor take a [Feed].
func Handler(h HTTP) Option {
	return func(m kernel.Module) kernel.Module {
		if m.HTTP != nil {
			return withError(m, "a module takes modules.Handler once: join the handlers with an http.ServeMux")
		}
		m.HTTP = new(kernel.HTTP(h))
		m.HTTP.Version = cmp.Or(h.Version, fmt.Sprintf("%d.0.0", m.Contract.Major))
		return add(m, wiring.ProvideAs[http.Handler](h.Handler), kernel.PlainHandler(), m.RouteMiddleware)
	}
}
