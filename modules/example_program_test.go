package modules_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

	"holon/cmd"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// This file has what the examples share: a small module named store, and a node in a temporary folder.

type Purchase struct {
	SKU string `json:"sku" path:"sku"`
}

// Store is the interface of the module store. In a program, go generate writes the method, the client and the handlers.
type Store interface {
	Buy(ctx context.Context, p Purchase) (Purchase, error)
}

var (
	wasBought     = contract.Topic[Purchase]{Name: "store.bought", Schema: 1, Key: func(p Purchase) string { return p.SKU }}
	buy           = contract.Method[Purchase, Purchase]{Name: "store.buy", Callers: []contract.Caller{contract.Gateway}}
	storeContract = contract.Contract{Module: "store", Major: 1, Methods: []contract.Described{buy}, Topics: []contract.AnyTopic{wasBought}}
)

type storeClient func(context.Context, Purchase) (Purchase, error)

func (c storeClient) Buy(ctx context.Context, p Purchase) (Purchase, error) { return c(ctx, p) }

func NewClient(l rpc.Link) Store { return storeClient(rpc.Bind(l, buy)) }

func Methods[T Store](impl T) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(buy, impl.Buy)}
}

type service struct {
	db     *sql.DB
	outbox *events.Outbox
}

func newService(db *sql.DB, outbox *events.Outbox) *service { return &service{db, outbox} }

func (s *service) Buy(ctx context.Context, p Purchase) (Purchase, error) {
	return p, storage.Transact(ctx, s.db, func(ctx context.Context) error { return s.outbox.Publish(ctx, wasBought.Fact(p)) })
}

func addRoutes(a *web.API, s Store) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/buy/{sku}", ID: "buy", Access: web.Public}, s.Buy)
}

// storeModule publishes wasBought for each POST /buy/{sku}.
func storeModule() modules.Module {
	return modules.New(storeContract, newService, modules.Serve(NewClient, Methods[*service]), modules.Routes(addRoutes), modules.Database(nil))
}

// worker is a modules.Runner that prints its start and its stop.
type worker string

func (w worker) Start(context.Context) error { fmt.Println(w, "starts"); return nil }

func (w worker) Stop() { fmt.Println(w, "stops") }

// tasks is a modules.Runner made of two functions, either of which may be nil.
type tasks struct {
	start func(context.Context) error
	stop  func()
}

func (t tasks) Start(ctx context.Context) error {
	if t.start == nil {
		return nil
	}
	return t.start(ctx)
}

func (t tasks) Stop() {
	if t.stop != nil {
		t.stop()
	}
}

type exampleNode struct {
	*cmd.Node
	dir string
}

func start(all ...modules.Module) exampleNode { return must(startWith(nil, all...)) }

// startWith starts a gateway and the given modules. Call stop on the result, even after an error.
func startWith(settings map[string]string, all ...modules.Module) (n exampleNode, err error) {
	if n.dir = settings["data.dir"]; n.dir == "" {
		n.dir = must(os.MkdirTemp("", "example"))
	}
	options := cmd.StartOptions{Log: slog.New(slog.DiscardHandler), Settings: map[string]string{
		"name": "example", "data.dir": n.dir, "data.min_free": "0", "admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0",
	}}
	maps.Copy(options.Settings, settings)
	program := cmd.Program{Name: "shop", Modules: append(all, gatewayfx.Module()), Brokers: []broker.Kind{webhook.Kind()}}
	n.Node, err = program.Start(context.Background(), options)
	return n, err
}

func (n exampleNode) stop() {
	if n.Node != nil {
		if err := n.Stop(); err != nil {
			fmt.Println(err)
		}
	}
	_ = os.RemoveAll(n.dir)
}

// do sends a request without a body, and returns the response's status and body.
func (n exampleNode) do(method, path string) string {
	w := httptest.NewRecorder()
	n.ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return strings.TrimSpace(fmt.Sprint(w.Code, " ", w.Body))
}

// postWebhook sends a message to the inlet named supplier, signed as GitHub signs it.
func (n exampleNode) postWebhook(secret, body string) int {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/hooks/supplier", strings.NewReader(body))
	r.Header = http.Header{"Content-Type": {"application/json"}, "X-Github-Delivery": {"1"}, "X-Github-Event": {"push"},
		"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))}}
	n.ServeHTTP(w, r)
	return w.Code
}

// buyAndRestore makes a purchase, and starts the modules again in a new folder. The module store has its data from before the purchase
// there, and the module stock its data from after it.
func buyAndRestore(handled <-chan string, all ...modules.Module) exampleNode {
	node, restored := start(all...), must(os.MkdirTemp("", "example"))
	backUp := func(file string) {
		db := must(sql.Open("sqlite", filepath.Join(node.dir, file)))
		defer db.Close()
		must(db.Exec(`VACUUM INTO ?`, filepath.Join(restored, file)))
	}
	backUp("store.db")
	node.do("POST", "/buy/book")
	fmt.Println(<-handled)
	backUp("stock.db")
	node.stop()
	return must(startWith(map[string]string{"data.dir": restored}, all...))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
