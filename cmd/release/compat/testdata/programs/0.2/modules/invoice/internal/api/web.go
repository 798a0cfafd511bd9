package api

import (
	"context"
	"net/http"
	"time"

	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/invoice"
)

// NewSurface returns the module's routes. They call the service, which may run on another node. Without Access: web.Public a route
// is for those who have signed in, and contract.PrincipalOf(ctx) tells the rules who that is.
func NewSurface(s invoice.Service) web.Surface {
	r := &routes{s}
	return web.Surface{Module: "invoice", Routes: func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/invoices", ID: "add-invoice", Summary: "Add a invoice", Access: web.Public,
			Status: http.StatusCreated, Codes: []status.Code{status.StorageFull}}, r.add)
		web.Add(a, web.Route{Method: http.MethodGet, Path: "/invoices", ID: "list-invoices", Summary: "List the newest invoices",
			Access: web.Public}, r.list)
	}}
}

type routes struct{ s invoice.Service }

// document is a invoice as the public sees it.
type document struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Noticed   bool      `json:"noticed"`
	Reminded  bool      `json:"reminded"`
	CreatedAt time.Time `json:"created_at"`
}

func documentOf(t invoice.Invoice) document {
	return document{ID: t.ID, Name: t.Name, Noticed: t.Noticed, Reminded: t.Reminded, CreatedAt: t.CreatedAt}
}

type addIn struct {
	Body struct {
		Name string `json:"name" minLength:"1" maxLength:"100" example:"first"`
	}
}

type addOut struct{ Body document }

func (r *routes) add(ctx context.Context, in *addIn) (*addOut, error) {
	t, err := r.s.Add(ctx, invoice.AddRequest{Name: in.Body.Name})
	return &addOut{documentOf(t)}, err
}

type listIn struct {
	Limit int `query:"limit" minimum:"1" maximum:"100" default:"20"`
}

type listOut struct {
	Body struct {
		Items []document `json:"items"`
	}
}

func (r *routes) list(ctx context.Context, in *listIn) (*listOut, error) {
	found, err := r.s.List(ctx, invoice.ListRequest{Limit: in.Limit})
	out := &listOut{}
	out.Body.Items = make([]document, len(found.Items))
	for i, t := range found.Items {
		out.Body.Items[i] = documentOf(t)
	}
	return out, err
}
