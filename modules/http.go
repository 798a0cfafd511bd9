package modules

import (
	"net/http"
	"time"

	"github.com/Masterminds/semver/v3"
	"go.uber.org/fx"

	"holon/transport/contract"
	"holon/transport/web"
)

// HTTP describes a plain http.Handler for [FromHTTP]. Gateways send it the requests whose paths begin with Prefix: directly if it runs on
// their node, and otherwise to a node that runs it. Package holon/transport/adapter describes the requests that it gets and the responses
// that it may send.
type HTTP struct {
	// Name is the module's name. About says in a sentence what the module is for.
	Name, About string
	// Version is the application's semantic version, such as 1.4.2. Every instance reports it.
	Version string
	// Prefix is the beginning of the handler's paths, such as /shop/. With /, the handler gets all requests that no other module takes.
	// Strip removes the prefix from the path before the handler sees it.
	Prefix string
	Strip  bool
	// Health is a path, as the handler sees it, that answers GET with a status below 400 while the handler works. With "", the handler
	// always counts as healthy. While the check fails, the node is not ready and its instance of the module is chosen last.
	Health string
	// Access is web.SignedIn, the default, or web.Public. With SignedIn, X-Holon-Subject and other headers identify the user. A public
	// handler gets no identity headers. ForwardToken keeps the client's Authorization header after the gateway has checked it; a public
	// handler always gets that header.
	Access       web.Access
	ForwardToken bool
	// Timeout is how long the handler may send nothing, before and during a response; 0 means gateway.request_timeout. MaxBody limits the
	// request body, in bytes; 0 means gateway.max_upload.
	Timeout time.Duration
	MaxBody int64
	// Streams allows bodies that are passed on piece by piece and need not end, such as server-sent events. Upgrades lets clients switch to
	// another protocol, such as WebSocket.
	Streams, Upgrades bool
	// PassHeaders names headers that reach the handler although a client could forge them, such as X-HTTP-Method-Override, X-User or
	// X-Real-IP. Without it, the gateway refuses the request or removes the header.
	PassHeaders []string
	// RawPaths lets paths with %2F, //, backslashes or twice-encoded slashes reach the handler as they were sent. Without it, the gateway
	// refuses or redirects them.
	RawPaths bool
	// KeepRedirects leaves Location, Content-Location and Refresh as the handler wrote them. Without it, the gateway puts a stripped
	// Prefix back before the handler's own paths, but not before those of other modules and routes.
	KeepRedirects bool
	// Needs are the modules whose clients Handler takes.
	Needs []string
	// Handler is an fx constructor that returns an http.Handler, and may also return an error: func() http.Handler, or func(user.Service,
	// *slog.Logger) (http.Handler, error).
	Handler any
}

// FromHTTP makes a module from an http.Handler. You can add to its Offer afterwards, for example [Storage] or [Run].
func FromHTTP(h HTTP) Module {
	major := 0
	if v, err := semver.StrictNewVersion(h.Version); err == nil {
		major = int(v.Major())
	}
	return Module{
		Name: h.Name, About: h.About, Contract: contract.Contract{Module: h.Name, Major: major}, Needs: h.Needs, HTTP: &h,
		Offer: fx.Options(
			fx.Provide(fx.Annotate(h.Handler, fx.As(new(http.Handler))), fx.Private),
			provideToGroup("handlers", func(w partMiddleware, handler http.Handler) (moduleHandler, error) {
				handler, err := w.wrapHandler(handler)
				return moduleHandler{string(w.Name), handler}, err
			}),
		),
	}
}
