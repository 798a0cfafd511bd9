// Command usual serves ../shop as an ordinary holon module: an http.Handler, database/sql, storage.Transact and modules.On. It needs
// PostgreSQL. BenchmarkUsual in the parent folder builds and starts it.
//
// With USUAL_READ_COMMITTED, the module lowers its isolation level. With USUAL_SHARED_COMMITS, it declares shared commits.
package main

import (
	"database/sql"
	"os"
	"strconv"

	"holon/cmd"
	"holon/cmd/release/bench/shop"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/web"
)

var orderedTopic = contract.Topic[shop.Order]{
	Name:   "shop.ordered",
	Schema: 1,
	Key:    func(o shop.Order) string { return "order-" + strconv.FormatInt(o.ID, 10) },
}

var reviewedTopic = contract.Topic[shop.Review]{
	Name:   "shop.reviewed",
	Schema: 1,
	Key:    func(r shop.Review) string { return "product-" + strconv.FormatInt(r.ProductID, 10) },
}

var shopContract = contract.Contract{Module: "shop", Major: 1, Topics: []contract.AnyTopic{orderedTopic, reviewedTopic}}

func main() {
	parts := []any{
		newService,
		modules.Database(shop.Migrations),
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, Handler: newHandler}),
		modules.On(orderedTopic, (*service).countOrder),
		modules.On(reviewedTopic, (*service).countReview),
	}
	if os.Getenv("USUAL_READ_COMMITTED") != "" {
		parts = append(parts, modules.Isolation(sql.LevelReadCommitted))
	}
	if os.Getenv("USUAL_SHARED_COMMITS") != "" {
		parts = append(parts, modules.SharedCommits())
	}
	os.Exit(cmd.Main(gatewayfx.Module(), modules.New(shopContract, parts...)))
}
