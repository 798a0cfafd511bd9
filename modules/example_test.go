package modules_test

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing/fstest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/go-kit/kit/endpoint"

	"holon/cmd"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// In all examples, start runs the given modules and a gateway with cmd.Program.Start, in a temporary folder. storeModule returns the
// module of this example, which publishes the event wasBought for each purchase.
func ExampleNew() {
	node := start(modules.New(storeContract, newService,
		modules.Serve(NewClient, Methods[*service]),
		modules.Routes(addRoutes),
		modules.Database(nil)))
	defer node.stop()

	fmt.Println(node.do("POST", "/buy/book"))
	// Output: 200 {"sku":"book"}
}

func ExampleAbout() {
	m := storeModule().With(modules.About("sells books"))
	defer start(m).stop()

	fmt.Println(m.Name) // "holon describe" shows the text beside the name
	// Output: store
}

func ExampleSettings() {
	type Settings struct {
		Greeting string `yaml:"greeting" help:"first word of the page"`
		Name     string `yaml:"name" help:"who is greeted"`
	}
	node := must(startWith(map[string]string{"hello.name": "Ada"}, modules.New(contract.Contract{Module: "hello", Major: 1},
		modules.Settings(func() *Settings { return &Settings{Greeting: "Hello", Name: "world"} }),
		modules.Handler(modules.HTTP{Prefix: "/", Access: web.Public, Handler: func(s *Settings) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, s.Greeting, s.Name) }
		}}))))
	defer node.stop()

	fmt.Println(node.do("GET", "/page"))
	// Output: 200 Hello Ada
}

func ExampleServe() {
	node := start(modules.New(storeContract, newService, modules.Database(nil), modules.Serve(NewClient, Methods[*service])))
	defer node.stop()

	fmt.Println(must(cmd.ClientOf[Store](node.Node)).Buy(context.Background(), Purchase{SKU: "book"}))
	// Output: {book} <nil>
}

func ExampleUses() {
	report := modules.New(contract.Contract{Module: "report", Major: 1}, modules.Uses[Store]("store"),
		modules.Run(func(s Store) modules.Runner {
			fmt.Println("has a store:", s != nil)
			return nil
		}))
	start(report).stop()
	start(report, storeModule()).stop()
	// Output:
	// has a store: false
	// has a store: true
}

func ExampleNeeds() {
	report := modules.New(contract.Contract{Module: "report", Major: 1}, modules.Needs("store"),
		modules.Run(func() modules.Runner { return worker("report") }))
	start(report, storeModule().With(modules.Run(func() modules.Runner { return worker("store") }))).stop()
	// Output:
	// store starts
	// report starts
	// report stops
	// store stops
}

func ExampleRoutes() {
	node := start(storeModule().With(modules.Routes(func(a *web.API, s Store) {
		web.Bind(a, web.Route{Method: "POST", Path: "/gifts/{sku}", ID: "buy-gift", Access: web.Public, Status: 201}, s.Buy)
	})))
	defer node.stop()

	fmt.Println(node.do("POST", "/gifts/pen"))
	fmt.Println(node.do("POST", "/buy/book"))
	// Output:
	// 201 {"sku":"pen"}
	// 200 {"sku":"book"}
}

func ExampleHandler() {
	newHandler := func() http.Handler {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /hello/{name}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "Hello", r.PathValue("name")) })
		return mux
	}
	node := start(modules.New(contract.Contract{Module: "hello", Major: 1},
		modules.Handler(modules.HTTP{Prefix: "/hello/", Access: web.Public, Handler: newHandler})))
	defer node.stop()

	fmt.Println(node.do("GET", "/hello/Ada"))
	// Output: 200 Hello Ada
}

func ExampleFeed() {
	addStream := func(a *web.API, feed *events.Feed[Purchase]) {
		web.AddStream(a, web.Route{Method: "GET", Path: "/live", ID: "watch-purchases", Access: web.Public}, "text/event-stream",
			func(context.Context, *struct{}) (func(*web.Stream), error) {
				return func(s *web.Stream) { _ = feed.Serve(s, func(p Purchase) (any, bool) { return p, true }) }, nil
			})
	}
	node := start(storeModule().With(modules.Routes(addStream), modules.Feed(wasBought)))
	defer node.stop()
	server := httptest.NewServer(node)
	defer server.Close()

	stream := must(server.Client().Get(server.URL + "/live")).Body
	defer stream.Close()
	node.do("POST", "/buy/book")
	for lines := bufio.NewScanner(stream); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "data:") {
			fmt.Println(lines.Text())
			break
		}
	}
	// Output: data: {"sku":"book"}
}

func ExampleDatabase() {
	// A module embeds this folder with //go:embed migrations.
	migrations := fstest.MapFS{"migrations/00001_items.sql": {Data: []byte(`-- +goose Up
		CREATE TABLE items (sku text PRIMARY KEY, price bigint NOT NULL);
		INSERT INTO items VALUES ('book', 1999);`)}}
	printPrice := func(db *sql.DB) modules.Runner {
		return tasks{start: func(ctx context.Context) error {
			var price int64
			err := db.QueryRowContext(ctx, `SELECT price FROM items WHERE sku = $1`, "book").Scan(&price)
			fmt.Println(price)
			return err
		}}
	}
	start(modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Database(migrations), modules.Run(printPrice))).stop()
	// Output: 1999
}

// The adopted tables are on the server of the setting database. This node has no such setting, and says so.
func ExampleAdopt() {
	node, err := startWith(nil, modules.New(contract.Contract{Module: "app", Major: 1}, modules.Adopt("public")))
	defer node.stop()

	fmt.Println(err)
	// Output: shop: cannot open the store of module app: it adopts the PostgreSQL schema public, but has no server: name that database in the setting database, and the module in database_modules if that is set
}

func ExampleIsolation() {
	nest := func(db *sql.DB) modules.Runner {
		return tasks{start: func(ctx context.Context) error {
			fmt.Println(storage.Transact(ctx, db, func(ctx context.Context) error { // at the module's level
				return storage.TransactAt(ctx, db, sql.LevelSerializable, func(context.Context) error { return nil })
			}))
			return nil
		}}
	}
	start(storeModule().With(modules.Isolation(sql.LevelReadCommitted), modules.Run(nest))).stop()
	// Output: begin at Serializable inside Read Committed: a nested transaction has the isolation level of the outer one: request the level there, or with modules.Isolation
}

// When many purchases of one item wait, their handlers commit together.
func ExampleSharedCommits() {
	migrations := fstest.MapFS{"00001_sold.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sold (sku text NOT NULL);")}}
	record := func(ctx context.Context, p Purchase, db *sql.DB) error {
		return storage.ExecOne(ctx, db, sql.ErrNoRows, `INSERT INTO sold (sku) VALUES ($1)`, p.SKU)
	}
	start(storeModule(), modules.New(contract.Contract{Module: "stock", Major: 1},
		modules.Database(migrations), modules.SharedCommits(), modules.On(wasBought, record))).stop()
	// Output:
}

func ExampleReplyTable() {
	migrations := fstest.MapFS{"00001_answers.sql": {Data: []byte(`-- +goose Up
		CREATE TABLE answers (subject text, operation text, key text, fingerprint bytea, answer text, created_at bigint,
			PRIMARY KEY (subject, operation, key));`)}}
	reply := func(db *sql.DB, replies *idempotency.Store) modules.Runner {
		return tasks{start: func(ctx context.Context) error {
			_, _, err := idempotency.Do(ctx, replies, "cart.add", contract.Once{Key: "k"}, func(context.Context) (int, error) { return 42, nil })
			var stored string
			err = errors.Join(err, db.QueryRowContext(ctx, `SELECT answer FROM answers`).Scan(&stored))
			fmt.Println(stored)
			return err
		}}
	}
	start(modules.New(contract.Contract{Module: "cart", Major: 1},
		modules.Database(migrations), modules.ReplyTable("answers"), modules.Run(reply))).stop()
	// Output: 42
}

func ExampleDeletesAccounts() {
	type Deletion struct{ AccountID string }
	wasDeleted := contract.Topic[Deletion]{Name: "people.deleted", Schema: 1, Key: func(d Deletion) string { return d.AccountID }}
	people := modules.New(contract.Contract{Module: "people", Major: 1, Topics: []contract.AnyTopic{wasDeleted}},
		modules.Database(nil), modules.DeletesAccounts(wasDeleted))
	start(people).stop()
	// Output:
}

func ExampleOn() {
	migrations := fstest.MapFS{"00001_sold.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sold (sku text NOT NULL);")}}
	committed := make(chan string, 1)
	record := func(ctx context.Context, p Purchase, db *sql.DB) error {
		if _, err := db.ExecContext(ctx, `INSERT INTO sold (sku) VALUES ($1)`, p.SKU); err != nil {
			return err
		}
		return storage.AfterCommit(ctx, func() { committed <- p.SKU })
	}
	node := start(storeModule(), modules.New(contract.Contract{Module: "stock", Major: 1}, modules.Database(migrations), modules.On(wasBought, record)))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println("recorded a", <-committed)
	// Output: recorded a book
}

func ExampleJob() {
	mails := make(chan string, 1)
	thank := func(_ context.Context, p Purchase) error { mails <- "Thank you for buying a " + p.SKU; return nil }
	node := start(storeModule(), modules.New(contract.Contract{Module: "mail", Major: 1}, modules.Job(wasBought, thank)))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-mails)
	// Output: Thank you for buying a book
}

func ExampleOnParked() {
	failures := make(chan string, 1)
	thank := func(context.Context, Purchase) error { return events.Permanent(errors.New("no such address")) }
	giveUp := func(ctx context.Context, p Purchase) error {
		return storage.AfterCommit(ctx, func() { failures <- p.SKU + ": " + events.AttemptOf(ctx).Failure })
	}
	node := start(storeModule().With(modules.Job(wasBought, thank), modules.OnParked(wasBought, giveUp)))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-failures)
	// Output: book: no such address
}

// A purchase is charged, and refunded if no parcel service takes it.
func ExampleFlow() {
	effects := make(chan string, 2)
	charge := func(_ context.Context, _ contract.Once, p Purchase) error { effects <- "charged " + p.SKU; return nil }
	refund := func(_ context.Context, _ contract.Once, p Purchase) error { effects <- "refunded " + p.SKU; return nil }
	ship := func(context.Context, contract.Once, Purchase) error {
		return status.New(status.Conflict, "too_heavy", "no service takes the parcel")
	}
	deliver := steps.Flow[Purchase]{Name: "store.deliver", Key: wasBought.Key, Deadline: time.Hour}
	node := start(storeModule().With(
		modules.Flow(deliver, func(r *steps.Run, p Purchase) error {
			if err := steps.Exec(r, "charge", charge, p, steps.Undo(refund)); err != nil {
				return err
			}
			return steps.Exec(r, "ship", ship, p, steps.Final())
		}),
		modules.On(wasBought, func(ctx context.Context, p Purchase, runs *steps.Store) error {
			_, err := deliver.Start(ctx, runs, p)
			return err
		})))
	defer node.stop()

	node.do("POST", "/buy/piano")
	fmt.Println(<-effects, "and", <-effects)
	// Output: charged piano and refunded piano
}

// A run waits for a purchase, even for one that came before its start.
func ExampleSignal() {
	thanked := make(chan string, 1)
	thank := steps.Flow[Purchase]{Name: "store.thank", Key: wasBought.Key}
	node := start(storeModule().With(
		modules.Flow(thank, func(r *steps.Run, _ Purchase) error {
			p, err := steps.Await(r, wasBought, time.Hour)
			if err != nil {
				return err
			}
			return steps.Exec(r, "mail", func(_ context.Context, _ contract.Once, sku string) error { thanked <- sku; return nil }, p.SKU)
		}, modules.Signal(wasBought, wasBought.Key)),
		modules.On(wasBought, func(ctx context.Context, p Purchase, runs *steps.Store) error {
			_, err := thank.Start(ctx, runs, p)
			return err
		})))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-thanked)
	// Output: book
}

// A long job, beside a quick job for the same topic.
func ExampleSubscribe() {
	mails, exports := make(chan string, 1), make(chan string, 1)
	thank := func(_ context.Context, p Purchase) error { mails <- "thanks for the " + p.SKU; return nil }
	export := func(ctx context.Context, p Purchase) error {
		deadline, _ := ctx.Deadline()
		exports <- fmt.Sprintf("%v to export the %s", time.Until(deadline).Round(time.Hour), p.SKU)
		return nil
	}
	node := start(storeModule().With(
		modules.Job(wasBought, thank),
		modules.Subscribe(contract.Subscriber{Name: "store.exports", Timeout: 2 * time.Hour, Concurrency: 4, Retry: []time.Duration{time.Minute}},
			modules.Job(wasBought, export))))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-mails)
	fmt.Println(<-exports)
	// Output:
	// thanks for the book
	// 2h0m0s to export the book
}

// The module store is restored to a time before the purchase, so its subscriber forgets the purchase.
func ExampleForget() {
	log := make(chan string, 2)
	stock := modules.New(contract.Contract{Module: "stock", Major: 1},
		modules.Subscribe(contract.Subscriber{Name: "stock.counts", Replayable: true},
			modules.On(wasBought, func(ctx context.Context, p Purchase) error {
				return storage.AfterCommit(ctx, func() { log <- "count " + p.SKU })
			}),
			modules.Forget(func(_ context.Context, skus []string) error { log <- fmt.Sprint("forget ", skus); return nil })))
	nothingSold := func(context.Context, []string) ([]contract.Fact, error) { return nil, nil }
	defer buyAndRestore(log, stock, storeModule().With(modules.ProvideState(func() events.StateProvider { return nothingSold }))).stop()

	fmt.Println(<-log)
	// Output:
	// count book
	// forget [book]
}

// After a restore of the module store, its subscriber gets the current state of each item whose events were undone.
func ExampleProvideState() {
	newProvider := func() events.StateProvider {
		return func(_ context.Context, skus []string) (facts []contract.Fact, _ error) {
			for _, sku := range skus {
				facts = append(facts, wasBought.Fact(Purchase{SKU: sku})) // a real module reads its tables
			}
			return facts, nil
		}
	}
	log := make(chan string, 2)
	stock := modules.New(contract.Contract{Module: "stock", Major: 1},
		modules.Subscribe(contract.Subscriber{Name: "stock.counts", Replayable: true},
			modules.On(wasBought, func(ctx context.Context, p Purchase) error {
				return storage.AfterCommit(ctx, func() { log <- "count " + p.SKU })
			}),
			modules.Forget(func(context.Context, []string) error { return nil })))
	defer buyAndRestore(log, stock, storeModule().With(modules.ProvideState(newProvider))).stop()

	fmt.Println(<-log, "after the restore")
	// Output:
	// count book
	// count book after the restore
}

func ExampleWatch() {
	outdated := make(chan string, 1)
	node := start(storeModule(), modules.New(contract.Contract{Module: "catalog", Major: 1},
		modules.Watch(wasBought, func(_ context.Context, p Purchase) { outdated <- p.SKU })))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println("remove from the cache:", <-outdated)
	// Output: remove from the cache: book
}

func ExampleMissed() {
	outdated := make(chan string, 1)
	node := start(storeModule(), modules.New(contract.Contract{Module: "catalog", Major: 1},
		modules.Watch(wasBought, func(context.Context, Purchase) { panic("this watcher loses the event") }),
		modules.Missed(func(context.Context) { outdated <- "everything" })))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println("remove from the cache:", <-outdated)
	// Output: remove from the cache: everything
}

func ExamplePublic() {
	received := make(chan string, 1)
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct{ Type, Subject string }
		_ = json.NewDecoder(r.Body).Decode(&event)
		received <- event.Type + " " + event.Subject
	}))
	defer partner.Close()
	node := must(startWith(map[string]string{
		"outlets.partner.topics": "store.bought", "outlets.partner.webhook.url": partner.URL,
		"outlets.partner.webhook.secret": "whsec_" + strings.Repeat("demo", 8),
	}, storeModule().With(modules.Public(wasBought))))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println(<-received)
	// Output: store.bought book
}

func ExampleInbound() {
	const secret = "the secret of this example"
	received := make(chan Purchase, 1)
	node := must(startWith(map[string]string{
		"inlets.supplier.topic": "store.bought", "inlets.supplier.webhook.sender": "github", "inlets.supplier.webhook.secret": secret,
	}, storeModule().With(
		modules.Inbound(wasBought),
		modules.Job(wasBought, func(_ context.Context, p Purchase) error { received <- p; return nil }))))
	defer node.stop()

	node.postWebhook(secret, `{"sku": "book"}`)
	fmt.Println(<-received)
	// Output: {book}
}

func ExampleInboundAdapter() {
	const secret = "the secret of this example"
	unwrap := func(m broker.Message) (broker.Message, error) {
		var envelope struct{ Item json.RawMessage }
		err := json.Unmarshal(m.Body, &envelope)
		m.Body = envelope.Item
		return m, err
	}
	received := make(chan Purchase, 1)
	node := must(startWith(map[string]string{
		"inlets.supplier.topic": "store.bought", "inlets.supplier.webhook.sender": "github", "inlets.supplier.webhook.secret": secret,
		"inlets.supplier.adapters": "unwrap",
	}, storeModule().With(
		modules.Inbound(wasBought), modules.InboundAdapter("unwrap", unwrap),
		modules.Job(wasBought, func(_ context.Context, p Purchase) error { received <- p; return nil }))))
	defer node.stop()

	node.postWebhook(secret, `{"item": {"sku": "book"}}`)
	fmt.Println(<-received)
	// Output: {book}
}

func ExampleRun() {
	start(modules.New(contract.Contract{Module: "search", Major: 1},
		modules.Run(func() modules.Runner { return worker("the index") }),
		modules.Run(func() modules.Runner { return worker("the crawler") }))).stop()
	// Output:
	// the index starts
	// the crawler starts
	// the crawler stops
	// the index stops
}

func ExampleSchedules() {
	swept, done := context.WithCancel(context.Background())
	node := start(modules.New(contract.Contract{Module: "cart", Major: 1}, modules.Database(nil), modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: "cart.sweep", Cron: "@every 1s", Run: func(context.Context) error { done(); return nil }}}
	})))
	defer node.stop()

	<-swept.Done()
	fmt.Println("swept")
	// Output: swept
}

func ExampleStopTimeout() {
	release := make(chan struct{})
	defer close(release)
	start(modules.New(contract.Contract{Module: "slow", Major: 1}, modules.StopTimeout(10*time.Millisecond),
		modules.Run(func() modules.Runner { return tasks{stop: func() { <-release }} }))).stop()
	// Output: shop: the node did not stop cleanly: module slow did not stop within 10ms: its Runner has not returned; make it return sooner, or raise the module's StopTimeout (in the stop step "modules")
}

func ExampleCallMiddleware() {
	logCalls := func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) {
			fmt.Println(rpc.CallOf(ctx).Method, request)
			return next(ctx, request)
		}
	}
	node := start(storeModule().With(modules.CallMiddleware(func() []endpoint.Middleware { return []endpoint.Middleware{logCalls} })))
	defer node.stop()

	node.do("POST", "/buy/book")
	// Output: store.buy {book}
}

func ExampleEventMiddleware() {
	limits := make(chan time.Duration, 1)
	node := start(storeModule().With(
		modules.EventMiddleware(func() []message.HandlerMiddleware {
			return []message.HandlerMiddleware{middleware.Timeout(10 * time.Second)}
		}),
		modules.Job(wasBought, func(ctx context.Context, _ Purchase) error {
			deadline, _ := ctx.Deadline()
			limits <- time.Until(deadline)
			return nil
		})))
	defer node.stop()

	node.do("POST", "/buy/book")
	fmt.Println("at most 10 s:", <-limits <= 10*time.Second)
	// Output: at most 10 s: true
}

func ExampleRouteMiddleware() {
	closed := func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "closed today", http.StatusForbidden) })
	}
	node := start(storeModule().With(modules.RouteMiddleware(func() []func(http.Handler) http.Handler {
		return []func(http.Handler) http.Handler{closed}
	})))
	defer node.stop()

	fmt.Println(node.do("POST", "/buy/book"))
	// Output: 403 closed today
}

func ExampleNeedsValues() {
	tenant := contract.ContextValue[string]{Name: "tenant"}
	_ = modules.New(contract.Contract{Module: "invoice", Major: 1}, modules.NeedsValues(tenant))
}
