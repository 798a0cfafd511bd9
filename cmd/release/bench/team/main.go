// Command team is the order service of ../peer, as a team would write it on holon from docs/data.md: an http.Handler, database/sql and
// one subscriber. The benchmarks in the parent folder build and start it.
//
// TEAM_KEY is the public key of the tokens. With TEAM_EXEC_ONE, an order uses storage.ExecOne. With TEAM_READ_THEN_WRITE, the
// subscriber reads the user's sums before it writes them, so it has to wait for the server.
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
	handle := sums.add
	if os.Getenv("TEAM_READ_THEN_WRITE") != "" {
		handle = sums.readThenWrite
	}
	m := modules.New(contract.Contract{Module: "shop", Major: 1, Topics: []contract.AnyTopic{placedTopic}}, func(db *sql.DB) sums { return sums{db} },
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, Handler: newHandler}), modules.Database(migrations),
		modules.Subscribe(contract.Subscriber{Name: "shop.sums"}, modules.On(placedTopic, handle)))
	os.Exit(cmd.Main(gatewayfx.Module(), m))
}

func newHandler(db *sql.DB, outbox *events.Outbox, log *slog.Logger) (http.Handler, error) {
	if os.Getenv("TEAM_EXEC_ONE") != "" {
		return orderapi.NewHandler(execOneStore{orderStore{db, outbox}}, os.Getenv("TEAM_KEY"), log)
	}
	return orderapi.NewHandler(orderStore{db, outbox}, os.Getenv("TEAM_KEY"), log)
}
