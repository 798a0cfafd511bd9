package applicationfx

import (
	"context"
	"net/http"

	"holon/modules/org"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/application"
)

// forAnyone opens a route to all accounts, because applicants are no members of the foundation.
var forAnyone = org.InPath(org.Anyone)

func addRoutes(a *web.API, s application.Service) {
	const all = "/orgs/{org}/applications"
	notFound := []status.Code{status.NotFound}
	refused := []status.Code{status.NotFound, status.Conflict}

	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/foundation", Tenant: forAnyone,
		ID: "get-foundation", Summary: "Get the foundation's name"}, s.GetFoundation)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: all, Tenant: forAnyone,
		ID: "create-application", Summary: "Start a draft", Status: http.StatusCreated}, s.Create)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: all, Tenant: forAnyone,
		ID: "list-applications", Summary: "List applications"}, s.List)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: all + "/{id}", Tenant: forAnyone,
		ID: "get-application", Summary: "Get an application", Codes: notFound}, s.Get)
	web.Bind(a, web.Route{Method: http.MethodPut, Path: all + "/{id}", Tenant: forAnyone,
		ID: "edit-application", Summary: "Edit a draft", Codes: refused}, s.Edit)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: all + "/{id}/submission", Tenant: forAnyone,
		ID: "submit-application", Summary: "Submit a draft", Codes: refused}, s.Submit)

	web.Bind(a, web.Route{Method: http.MethodPost, Path: all + "/{id}/reviews", Tenant: org.InPath(application.Reviewer),
		ID: "add-review", Summary: "Review an application", Status: http.StatusCreated, Codes: refused}, s.AddReview)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: all + "/{id}/reviews", Tenant: org.InPath(),
		ID: "list-reviews", Summary: "List the reviews", Codes: notFound}, s.ListReviews)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: all + "/{id}/decision", Tenant: org.InPath(org.Admin),
		ID: "decide", Summary: "Approve or reject", Codes: refused}, s.Decide)
}

// addLiveRoute needs no filter for the foundation, because a feed gives a client only the events of its own tenant.
func addLiveRoute(a *web.API, feed *events.Feed[application.Event]) {
	web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/live", Tenant: forAnyone,
		ID: "watch-applications", Summary: "Watch applications change"},
		"text/event-stream", func(ctx context.Context, _ *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				_ = feed.Serve(s, func(e application.Event) (any, bool) { return e, maySee(ctx, e) }) // the page reconnects after an error
			}, nil
		})
}
