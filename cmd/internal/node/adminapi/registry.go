package adminapi

import (
	"context"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/modules/registry"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/runtime/kernel"
	"holon/transport/status"
)

// RegistryHandler lists the services in the service registry. It also removes expired registrations on an operator's command.
type RegistryHandler struct {
	// Client calls the service registry, and is nil if the program has none. Local returns the registry on this node, or nil if it
	// does not run here.
	Client  registry.Service
	Local   func() *registryadmin.Admin
	Modules []kernel.Module
	State   *lifecycle.State
}

// readCatalogue serves GET /catalogue. It fetches all pages of the registry's list, and the dependency graph.
func (h *RegistryHandler) readCatalogue(r *http.Request) (any, error) {
	if h.Client == nil {
		return nil, errNoSuchModule("registry")
	}
	ctx, cancel := context.WithTimeout(r.Context(), admin.PeerTimeout)
	defer cancel()
	services := []registry.Listing{}
	for req, more := (registry.ListRequest{}), true; more; {
		page, err := h.Client.List(ctx, req)
		if err != nil && !h.State.Ready() {
			return nil, status.New(status.Unavailable, "node_not_ready", "the node is %s", h.State.CurrentStep())
		}
		if err != nil {
			return nil, err
		}
		services = append(services, page.Services...)
		if more = page.More && len(services) > 0; more {
			req.After = services[len(services)-1].Name
		}
	}
	graph, err := h.Client.Graph(ctx, registry.GraphRequest{})
	return admin.ServiceCatalogue{Services: services, Graph: graph.Services}, err
}

// removeExpiredLeases removes expired service registrations on all registry nodes. The registry keeps such registrations when most
// heartbeats stop at once, because that suggests a network fault.
func (h *RegistryHandler) removeExpiredLeases(ctx context.Context, _ []byte) (any, error) {
	local := h.Local()
	if local == nil {
		return nil, status.New(status.NotFound, "no_registry", "this node runs no registry")
	}
	return (*local).Release(ctx), nil
}

// callersByModule returns the callers of each module, as listed in the service registry. If the registry is unavailable, callersByModule uses the
// dependencies that the modules declare.
func (h *RegistryHandler) callersByModule(ctx context.Context) map[string][]string {
	out := make(map[string][]string)
	if h.Client != nil {
		if graph, err := h.Client.Graph(ctx, registry.GraphRequest{}); err == nil {
			for _, v := range graph.Services {
				out[v.Name] = v.NeededBy
			}
			return out
		}
	}
	for _, m := range h.Modules {
		for _, need := range m.Needs {
			out[need] = slices.Compact(slices.Sorted(slices.Values(append(out[need], m.Name))))
		}
	}
	return out
}
