package applicationfx

import (
	"context"
	"net/http"

	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/application"
)

func addRoutes(a *web.API, s application.Service) {
	notFound := []status.Code{status.NotFound}
	refused := []status.Code{status.NotFound, status.Conflict}

	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/applications", ID: "create-application", Summary: "Start a draft",
		Status: http.StatusCreated}, s.Create)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/applications", ID: "list-applications", Summary: "List applications"}, s.List)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/applications/{id}", ID: "get-application", Summary: "Get an application",
		Codes: notFound}, s.Get)
	web.Bind(a, web.Route{Method: http.MethodPut, Path: "/applications/{id}", ID: "edit-application", Summary: "Edit a draft",
		Codes: refused}, s.Edit)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/applications/{id}/submission", ID: "submit-application", Summary: "Submit a draft",
		Codes: refused}, s.Submit)

	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/applications/{id}/reviews", ID: "add-review", Summary: "Review an application",
		About: "For reviewers.", Status: http.StatusCreated, Codes: refused}, s.AddReview)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/applications/{id}/reviews", ID: "list-reviews", Summary: "List the reviews",
		About: "For reviewers and officers.", Codes: notFound}, s.ListReviews)
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/applications/{id}/decision", ID: "decide", Summary: "Approve or reject",
		About: "For officers.", Codes: refused}, s.Decide)
}

// addLiveRoute needs no filter for the foundation, because a feed gives a client only the events of its own tenant.
func addLiveRoute(a *web.API, feed *events.Feed[application.Event]) {
	web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/live", ID: "watch-applications", Summary: "Watch applications change"},
		"text/event-stream", func(ctx context.Context, _ *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				_ = feed.Serve(s, func(e application.Event) (any, bool) { return e, maySee(ctx, e) }) // the page reconnects after an error
			}, nil
		})
}
