// Package stockfx implements the module stock.
package stockfx

import (
	"context"
	"crypto/rand"
	"database/sql"
	"embed"
	"fmt"
	"net/http"

	"holon/modules"
	"holon/modules/storage/idempotency"
	"holon/transport/web"
	"shop/modules/stock"
)

//go:embed migrations
var migrations embed.FS

func Module() modules.Module {
	return modules.New(stock.Contract, newService, modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes),
		modules.Database(migrations), modules.SharedCommits())
}

type service struct {
	db      *sql.DB
	replies *idempotency.Store
}

func newService(db *sql.DB, replies *idempotency.Store) *service { return &service{db, replies} }

func (s *service) Reserve(ctx context.Context, req stock.ReserveRequest) (string, error) {
	id, _, err := idempotency.Do(ctx, s.replies, "stock.reserve", req.Once, func(ctx context.Context) (string, error) {
		id := rand.Text()
		_, err := s.db.ExecContext(ctx, `INSERT INTO reservations (id, sku) VALUES ($1, $2)`, id, req.SKU)
		return id, err
	})
	return id, err
}

func (s *service) Count(ctx context.Context, r stock.CountRequest) (n int, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT count(*) FROM reservations WHERE sku = $1`, r.SKU).Scan(&n)
	return n, err
}

func addRoutes(a *web.API, s stock.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/reservations", ID: "reserve"}, s.Reserve)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/reservations/{sku}", ID: "count-reservations", Access: web.Public}, s.Count)

	type cart struct {
		SKUs []string `json:"skus"`
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/carts", ID: "reserve-cart", Keyed: true},
		func(ctx context.Context, in *web.JSON[cart]) (*web.JSON[[]string], error) {
			once, ids := web.OnceOf(ctx), []string{}
			for i, sku := range in.Body.SKUs {
				id, err := s.Reserve(ctx, stock.ReserveRequest{SKU: sku, Once: once.For(fmt.Sprint("line-", i))})
				if err != nil {
					return nil, err
				}
				ids = append(ids, id)
			}
			return web.Reply(ids, nil)
		})
}
