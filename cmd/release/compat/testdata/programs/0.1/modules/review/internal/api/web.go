package api

import (
	"context"
	"net/http"

	"holon/modules/review"
	"holon/transport/status"
	"holon/transport/web"
)

// NewSurface returns the module's routes over its client.
func NewSurface(s review.Service) web.Surface {
	return web.Surface{Module: "review", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/reviews", ID: "write-review", Summary: "Review a product",
			About: "For who has ordered it.", Keyed: true, Status: http.StatusCreated,
			Codes: []status.Code{status.PermissionDenied, status.Conflict, status.StorageFull}},
			func(ctx context.Context, in *writeIn) (*writeOut, error) {
				r, err := s.Write(ctx, review.WriteRequest{SKU: in.Body.SKU, Stars: in.Body.Stars, Text: in.Body.Text, Once: web.OnceOf(ctx)})
				return &writeOut{r}, err
			})
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/reviews", ID: "list-reviews", Summary: "List reviews", Access: web.Public},
			func(ctx context.Context, in *listIn) (*listOut, error) {
				page, err := s.List(ctx, review.ListRequest{SKU: in.SKU, Limit: in.Limit, Cursor: in.Cursor})
				return &listOut{page}, err
			})
	}}
}

type writeIn struct {
	Body struct {
		SKU   string `json:"sku" minLength:"1" maxLength:"64"`
		Stars int    `json:"stars" minimum:"1" maximum:"5"`
		Text  string `json:"text,omitempty" maxLength:"1000"`
	}
}

type writeOut struct{ Body review.Review }

type listIn struct {
	SKU    string `query:"sku" required:"true" maxLength:"64"`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
	Cursor string `query:"cursor" maxLength:"512"`
}

type listOut struct{ Body review.Page }
