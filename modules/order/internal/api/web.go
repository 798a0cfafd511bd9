package api

import (
	"context"
	"net/http"
	"time"

	"holon/modules/order"
	"holon/transport/status"
	"holon/transport/web"
)

// AddRoutes adds the module's HTTP routes. They call the module through its client, so they also work on a node that does not run it.
//
// Use web.Bind for a new route. Only a route that sets response headers, as the three that change an order do,
// needs an output struct of its own.
func AddRoutes(a *web.API, s order.Service) {
	r := &routes{s}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/orders", ID: "place-order", Summary: "Place an order",
		About: "The order belongs to the signed-in user. Prices are in the currency's minor unit, such as cents.",
		Keyed: true, Status: http.StatusCreated,
		Codes: []status.Code{status.NotFound, status.StorageFull}}, r.place)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orders", ID: "list-orders", Summary: "List orders",
		About: "Lists the signed-in user's orders, newest first. An admin gets the orders of all users.",
		Codes: []status.Code{status.PermissionDenied}}, r.list)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orders/{id}", ID: "get-order", Summary: "Read an order",
		Codes: []status.Code{status.NotFound}}, r.get)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/orders/{id}/confirm", ID: "confirm-order",
		Summary: "Confirm an order", Keyed: true,
		About: "Only an admin may confirm an order. Its status must be `created`.",
		Codes: []status.Code{status.PermissionDenied, status.NotFound, status.Conflict, status.StorageFull}}, r.confirm)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/orders/{id}/cancel", ID: "cancel-order",
		Summary: "Cancel an order", Keyed: true,
		About: "Only the owner or an admin may cancel an order. Its status must be `created`. " +
			"Deleting an account cancels all its orders with that status.",
		Codes: []status.Code{status.NotFound, status.Conflict, status.StorageFull}}, r.cancel)
}

type routes struct{ service order.Service }

type item struct {
	SKU       string `json:"sku" minLength:"1" maxLength:"64" example:"book-1"`
	Quantity  int64  `json:"quantity" minimum:"1" example:"1"`
	UnitPrice int64  `json:"unit_price" minimum:"0" doc:"In the currency's minor unit, such as cents." example:"4997"`
}

// document is an order in an HTTP response.
type document struct {
	ID        string    `json:"id"`
	UserID    string    `json:"user_id"`
	Status    string    `json:"status" enum:"created,confirmed,cancelled"`
	Currency  string    `json:"currency"`
	Items     []item    `json:"items"`
	Total     int64     `json:"total" doc:"In the currency's minor unit, such as cents."`
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
}

func toDocument(o order.Order) document {
	items := make([]item, len(o.Items))
	for i, entry := range o.Items {
		items[i] = item(entry)
	}
	return document{ID: o.ID, UserID: o.UserID, Status: string(o.Status), Currency: o.Currency, Items: items,
		Total: o.Total, CreatedAt: o.CreatedAt, UpdatedAt: o.UpdatedAt}
}

type placeOrderInput struct {
	Body struct {
		Currency string `json:"currency" pattern:"^[A-Z]{3}$" patternDescription:"an ISO 4217 code" example:"EUR"`
		Items    []item `json:"items" minItems:"1" maxItems:"100"`
	}
}

// changedOrderOutput is the response to a request that places, confirms or cancels an order.
type changedOrderOutput struct {
	Location string `header:"Location"`
	Replayed string `header:"Idempotent-Replayed"`
	Body     document
}

func toChangedOrderOutput(res order.Result, err error) (*changedOrderOutput, error) {
	out := &changedOrderOutput{Body: toDocument(res.Order)}
	if res.Replayed {
		out.Replayed = "true"
	}
	return out, err
}

func (r *routes) place(ctx context.Context, in *placeOrderInput) (*changedOrderOutput, error) {
	items := make([]order.Item, len(in.Body.Items))
	for i, entry := range in.Body.Items {
		items[i] = order.Item(entry)
	}
	out, err := toChangedOrderOutput(r.service.Place(ctx, order.PlaceRequest{Currency: in.Body.Currency, Items: items, Once: web.OnceOf(ctx)}))
	out.Location = "/orders/" + out.Body.ID
	return out, err
}

type orderIDInput struct {
	ID string `path:"id" maxLength:"64"`
}

func (r *routes) get(ctx context.Context, in orderIDInput) (document, error) {
	o, err := r.service.Get(ctx, order.GetRequest{ID: in.ID})
	return toDocument(o), err
}

func (r *routes) confirm(ctx context.Context, in *orderIDInput) (*changedOrderOutput, error) {
	return toChangedOrderOutput(r.service.Confirm(ctx, order.ChangeRequest{ID: in.ID, Once: web.OnceOf(ctx)}))
}

func (r *routes) cancel(ctx context.Context, in *orderIDInput) (*changedOrderOutput, error) {
	return toChangedOrderOutput(r.service.Cancel(ctx, order.ChangeRequest{ID: in.ID, Once: web.OnceOf(ctx)}))
}

type listOrdersInput struct {
	UserID string `query:"user_id" maxLength:"64" doc:"Lists only this user's orders. Only an admin may name another user."`
	Status string `query:"status" enum:"created,confirmed,cancelled"`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
	Cursor string `query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page."`
}

// orderListOutputBody is a page of orders in an HTTP response.
type orderListOutputBody struct {
	Items      []document `json:"items"`
	NextCursor string     `json:"next_cursor" doc:"The cursor of the next page. It is empty on the last page."`
}

func (r *routes) list(ctx context.Context, in listOrdersInput) (orderListOutputBody, error) {
	page, err := r.service.List(ctx, order.ListRequest{
		UserID: in.UserID, Status: order.Status(in.Status), Limit: in.Limit, Cursor: in.Cursor})
	out := orderListOutputBody{Items: make([]document, len(page.Items)), NextCursor: page.NextCursor}
	for i, o := range page.Items {
		out.Items[i] = toDocument(o)
	}
	return out, err
}
