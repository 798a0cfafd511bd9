package adminapi

import (
	"context"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/modules"
	"holon/modules/registry"
	"holon/transport/status"
)

// RegistryHandler shows the catalogue of services and releases leases.
type RegistryHandler struct {
	// Client is nil where the program has no registry, and Local returns nil while this node runs none.
	Client  registry.Service
	Local   func() *registry.Admin
	Modules []modules.Module
	State   *lifecycle.State
}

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
			return nil, status.New(status.Unavailable, "node_not_ready", "the node is %s", h.State.Stage())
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
	return admin.Catalogue{Services: services, Graph: graph.Services}, err
}

// releaseLeases ends the leases that the guards of all registry nodes keep.
func (h *RegistryHandler) releaseLeases(ctx context.Context, _ []byte) (any, error) {
	local := h.Local()
	if local == nil {
		return nil, status.New(status.NotFound, "no_registry", "this node runs no registry")
	}
	return (*local).Release(ctx), nil
}

// neededBy says who calls each module: as the registry knows it, and as the modules declare it where no registry answers.
func (h *RegistryHandler) neededBy(ctx context.Context) map[string][]string {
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
