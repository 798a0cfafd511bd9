package proxy

import (
	"net/http"

	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// inward is a route whose service is a module: its public routes serve it, under another name. They find out by themselves
// who asks.
type inward struct {
	route   *routes.Compiled
	hygiene *hygiene
	serve   func(w http.ResponseWriter, r *http.Request, module string)
}

func (i *inward) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := i.hygiene.clean(r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	to := r.Clone(routes.WithVia(r.Context(), i.route.Name))
	routes.SetPath(to.URL, i.route.UpstreamPath(r.URL))
	to.URL.Opaque = "" // it is not sent anywhere
	i.serve(w, to, i.route.Service)
}
