package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage/idempotency"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// This file has the manual's route with an idempotency key.

type ReserveRequest struct {
	SKU  string        `json:"sku"`
	Once contract.Once `json:"once"`
}

type stockService struct {
	db      *sql.DB
	replies *idempotency.Store
}

func (s *stockService) Reserve(ctx context.Context, req ReserveRequest) (string, error) {
	id, _, err := idempotency.Do(ctx, s.replies, "stock.reserve", req.Once, func(ctx context.Context) (string, error) {
		id := rand.Text()
		_, err := s.db.ExecContext(ctx, `INSERT INTO reservations (id, sku) VALUES ($1, $2)`, id, req.SKU)
		return id, err
	})
	return id, err
}

func addCartRoute(a *web.API, stock StockClient) {
	type cart struct {
		SKUs []string `json:"skus"`
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/reservations", ID: "reserve-cart", Keyed: true},
		func(ctx context.Context, in *web.JSON[cart]) (*web.JSON[[]string], error) {
			once, ids := web.OnceOf(ctx), []string{}
			for i, sku := range in.Body.SKUs {
				id, err := stock.Reserve(ctx, ReserveRequest{SKU: sku, Once: once.For(fmt.Sprint("line-", i))})
				if err != nil {
					return nil, err
				}
				ids = append(ids, id)
			}
			return web.Reply(ids, nil)
		})
}

// StockClient stands for the client that holon generates.
type StockClient struct {
	Reserve func(context.Context, ReserveRequest) (string, error)
}

func TestKeyedRoute(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	reserve := contract.Method[ReserveRequest, string]{Name: "stock.reserve", Callers: []contract.Caller{contract.Gateway}}
	tables := fstest.MapFS{"migrations/1_stock.sql": {Data: []byte("-- +goose Up\nCREATE TABLE reservations (id text, sku text);")}}
	stock := modules.New(contract.Contract{Module: "stock", Major: 1, Methods: []contract.Described{reserve}},
		func(db *sql.DB, replies *idempotency.Store) *stockService { return &stockService{db, replies} },
		modules.Serve(func(l rpc.Link) StockClient { return StockClient{rpc.Bind(l, reserve)} },
			func(s *stockService) []rpc.Handler {
				return []rpc.Handler{rpc.Handle(reserve, s.Reserve)}
			}),
		modules.Database(tables), modules.Routes(addCartRoute))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module(), stock})
	_, token := n.SignUp(t, "ada@example.com")
	post := func(body string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/reservations", Token: token, Body: body,
			Header: map[string]string{"Idempotency-Key": "k"}})
	}

	first := post(`{"skus":["pen","pen"]}`)
	var ids []string
	require.NoError(t, json.Unmarshal(first.Body, &ids))
	require.Len(t, slices.Compact(ids), 2)
	require.Equal(t, first.Body, post(`{"skus":["pen","pen"]}`).Body)
	post(`{"skus":["pen"]}`).Problem(t, 422, "idempotency_key_reused")
	post(`{"skus":["pen"],"once":{"key":"mine"}}`).Problem(t, 422, "invalid")
	document := string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/openapi.json"}).Body)
	require.Contains(t, document, `"skus"`)
	require.NotContains(t, document, `"once"`)
}
