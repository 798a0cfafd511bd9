package adminapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/settings"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/balance"
	"holon/transport/status"
	"holon/transport/web"
)

// GatewayHandler shows and reloads the routes of a node's gateway, lists its requests and sends test requests.
type GatewayHandler struct {
	Settings *settings.Settings
	// API, Routes and Recorder are nil without a gateway.
	API      *web.API
	Routes   *gatewayfx.Routes
	Recorder *web.Recorder
	Guards   *balance.Guards
	Public   *ports.Public
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	Log   *slog.Logger

	reloading sync.Mutex
}

var errNoGateway = status.New(status.NotFound, "no_gateway", "this node runs no gateway, so it has no routes")

func (h *GatewayHandler) listRoutes(*http.Request) (any, error) {
	if h.Routes == nil {
		return nil, errNoGateway
	}
	return admin.RouteList{Items: h.Routes.List(), Crowds: h.Routes.Crowds(), Pulled: admin.CurrentPulls(h.Guards.States())}, nil
}

// matchRoute finds the route that would take a request.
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

// reloadVerb reads the settings anew, from where the node had them at its start, and takes over routes and rate limits.
func (h *GatewayHandler) reloadVerb(context.Context, []byte) (any, error) { return h.reloadRoutes() }

func (h *GatewayHandler) reloadRoutes() (any, error) {
	if h.Routes == nil {
		return nil, errNoGateway
	}
	h.reloading.Lock() // one of two is the last, and all of it
	defer h.reloading.Unlock()
	s, err := settings.LoadFrom(h.Settings.Program, h.Settings.Sources)
	if err == nil && h.Settings.FromFile() && !s.FromFile() {
		err = errors.New("the configuration file is missing or empty, but had settings when the node started: perhaps it is being written now")
	}
	if err == nil {
		var d gatewayfx.Diff
		if d, err = h.Routes.Reload(s.Sections["gateway"].(*gatewayfx.Settings)); err == nil {
			h.Log.Info("routes reloaded", "added", d.Added, "removed", d.Removed, "changed", d.Changed, "same", d.Same)
			for _, w := range d.Warnings {
				h.Log.Warn("check the configuration", "warning", w)
			}
			return d, nil
		}
	}
	return nil, status.New(status.Invalid, "routes_refused", "nothing was changed: %s", strings.TrimSpace(err.Error()))
}

// HangUp is what SIGHUP does.
func (h *GatewayHandler) HangUp() {
	if _, err := h.reloadRoutes(); err != nil {
		h.Log.Warn("routes not reloaded", "err", err)
	}
}
