// Command team is the order service of ../orderapi, as a team would tune it on holon: it creates IDs and times in Go, writes with
// storage.ExecOne, and declares shared commits. The benchmarks in the parent folder build and start it.
//
// TEAM_KEY is the public key of the tokens.
package main

import (
	"database/sql"
	"embed"
	"log/slog"
	"net/http"
	"os"

	"holon/cmd"
	"holon/cmd/release/bench/orderapi"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

var placedTopic = contract.Topic[orderapi.Order]{Name: "shop.placed", Schema: 1,
	Key: func(o orderapi.Order) string { return o.ID }, Version: func(orderapi.Order) int64 { return 1 }}

//go:embed migrations
var migrations embed.FS

func main() {
	m := modules.New(contract.Contract{Module: "shop", Major: 1, Topics: []contract.AnyTopic{placedTopic}}, func(db *sql.DB) sums { return sums{db} },
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, Handler: newHandler}), modules.Database(migrations),
		modules.SharedCommits(),
		modules.Subscribe(contract.Subscriber{Name: "shop.sums"}, modules.On(placedTopic, sums.add)))
	os.Exit(cmd.Main(gatewayfx.Module(), m))
}

func newHandler(db *sql.DB, outbox *events.Outbox, log *slog.Logger) (http.Handler, error) {
	return orderapi.NewHandler(orderStore{db, outbox}, os.Getenv("TEAM_KEY"), log)
}
