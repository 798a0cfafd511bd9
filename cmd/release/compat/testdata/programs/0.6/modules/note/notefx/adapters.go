package notefx

import (
	"net/http"

	"holon/transport/web"
	"shop/modules/note"
)

// addAdapterRoutes uses the adapters of docs/reference/routes.md.
func addAdapterRoutes(a *web.API, notes note.Service, finder note.Finder) {
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/jottings", ID: "add-jotting", Status: http.StatusCreated}, web.FromBody(notes.Add))
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/jottings/{id}", ID: "rename-jotting"}, web.FromBody(notes.Rename))
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/jottings/{id}", ID: "get-jotting"}, web.FromParams(notes.Get))
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/jottings", ID: "search-jottings"}, web.FromParams(finder.Search))
}
