// Command team is the order service of ../peer, as a team would write it on holon from docs/data.md: an http.Handler, database/sql and
// one subscriber. The benchmarks in the parent folder build and start it.
//
// TEAM_KEY is the public key of the tokens. With TEAM_EXEC_ONE, an order uses storage.ExecOne. With TEAM_READ_THEN_WRITE, the
// subscriber reads the user's sums before it writes them, so it has to wait for the server.
package main

import (
	"database/sql"
	"embed"
	"io/fs"
	"log/slog"
	"net/http"
	"os"

	"go.uber.org/fx"

	"holon/cmd"
	"holon/cmd/release/bench/orderapi"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

var placedTopic = contract.Topic[orderapi.Order]{Name: "shop.placed", Schema: 1,
	Key: func(o orderapi.Order) string { return o.ID }, Version: func(orderapi.Order) int64 { return 1 }}

var sumsSubscriber = contract.Subscriber{Name: "shop.sums", Topics: []contract.AnyTopic{placedTopic}}

//go:embed migrations
var migrations embed.FS

func main() {
	m := modules.FromHTTP(modules.HTTP{Name: "shop", About: "orders and their sums", Version: "1.0.0", Prefix: "/", Access: web.Public, Handler: newHandler})
	m.Contract.Topics = []contract.AnyTopic{placedTopic}
	m.Subscribers = []contract.Subscriber{sumsSubscriber}
	m.Offer = fx.Options(m.Offer,
		modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
		fx.Provide(storage.SQL, fx.Private),
		modules.Subscriptions(newSubscriptions))
	os.Exit(cmd.Main(gatewayfx.Module(), m))
}

func newHandler(db *sql.DB, outbox *events.Outbox, log *slog.Logger) (http.Handler, error) {
	if os.Getenv("TEAM_EXEC_ONE") != "" {
		return orderapi.NewHandler(execOneStore{orderStore{db, outbox}}, os.Getenv("TEAM_KEY"), log)
	}
	return orderapi.NewHandler(orderStore{db, outbox}, os.Getenv("TEAM_KEY"), log)
}

func newSubscriptions(db *sql.DB) []events.Subscription {
	handle := sums{db}.add
	if os.Getenv("TEAM_READ_THEN_WRITE") != "" {
		handle = sums{db}.readThenWrite
	}
	return []events.Subscription{events.Subscribe(sumsSubscriber, events.On(placedTopic, handle))}
}
