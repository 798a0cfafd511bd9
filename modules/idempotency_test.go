package modules_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/fstest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// reservation asks for one item of each letter in SKUs. With Parts, each letter gets its own key.
type reservation struct {
	SKUs, Note string
	Parts      bool
	Once       contract.Once
}

// eachLine calls reserve for each letter, and joins the replies.
func (r reservation) eachLine(ctx context.Context, reserve stockClient) (all string, _ error) {
	for sku := range strings.SplitSeq(r.SKUs, "") {
		line := reservation{SKUs: sku, Note: r.Note, Once: r.Once}
		if r.Parts {
			line.Once = r.Once.For(sku)
		}
		reply, err := reserve(ctx, line)
		if err != nil {
			return "", err
		}
		all += reply
	}
	return all, nil
}

type (
	stockClient func(context.Context, reservation) (string, error)
	cartClient  func(context.Context, []reservation) (string, error)
)

var (
	stockReserve = contract.Method[reservation, string]{Name: "stock.reserve", Callers: []contract.Caller{contract.Gateway, "cart"}}
	// cartBuy has no key of its own, and still passes on what stock.reserve must know about its caller.
	cartBuy    = contract.Method[[]reservation, string]{Name: "cart.buy", Callers: []contract.Caller{contract.Gateway}}
	cartBought = contract.Topic[reservation]{Name: "cart.bought", Schema: 1, Key: func(r reservation) string { return r.Once.Key }}
)

type tokenIsSubject struct{}

func (tokenIsSubject) Authenticate(_ context.Context, token string) (contract.Principal, error) {
	return contract.Principal{Subject: strings.ToLower(token)}, nil
}

// keyedShop is a replica of the modules stock and cart.
type keyedShop struct {
	*modulestest.Node
	stockDB, cartDB *sql.DB
	replies         *idempotency.Store
	outbox          *events.Outbox
}

func (s *keyedShop) reserveOne(ctx context.Context, r reservation) (string, error) {
	reply, _, err := idempotency.Do(ctx, s.replies, stockReserve.Name, r.Once, func(ctx context.Context) (string, error) {
		return r.SKUs, storage.ExecOne(ctx, s.stockDB, nil, `INSERT INTO reserved VALUES ($1)`, r.SKUs)
	})
	return reply, err
}

func addStockRoutes(a *web.API, stock stockClient) {
	type input struct {
		SKUs     string `path:"skus"`
		Parts    bool   `query:"parts"`
		Note     string `query:"note"`
		Currency string `header:"X-Currency"`
		Basket   string `cookie:"basket"`
	}
	for _, method := range []string{http.MethodPost, http.MethodDelete} {
		web.Add(a, web.Route{Method: method, Path: "/stock/{skus}", ID: strings.ToLower(method), Keyed: true, Access: web.Public},
			func(ctx context.Context, in *input) (*web.JSON[string], error) {
				// The note differs in each repeat.
				return web.Reply(reservation{SKUs: in.SKUs, Parts: in.Parts, Note: uuid.New().String(), Once: web.OnceOf(ctx)}.eachLine(ctx, stock))
			})
	}
}

func startKeyedShop(t *testing.T, mode modulestest.Mode, dir string) *keyedShop {
	s := new(keyedShop)
	tables := fstest.MapFS{"migrations/1_stock.sql": {Data: []byte("-- +goose Up\nCREATE TABLE reserved (sku text NOT NULL);")}}
	s.Node = modulestest.Start(t, mode, []modules.Module{
		gatewayfx.With(gatewayfx.Options{Authenticator: func() web.Authenticator { return tokenIsSubject{} }}),
		modules.New(contract.Contract{Module: "stock", Major: 1, Methods: []contract.Described{stockReserve}},
			modules.Database(tables), fx.Populate(&s.stockDB, &s.replies), modules.Routes(addStockRoutes),
			modules.Job(cartBought, func(ctx context.Context, r reservation) (err error) {
				if r.Note == "by stock" {
					_, err = r.eachLine(ctx, s.reserveOne)
				}
				return err
			}),
			modules.Serve(func(l rpc.Link) stockClient { return rpc.Bind(l, stockReserve) }, func(*idempotency.Store) []rpc.Handler {
				return []rpc.Handler{rpc.Handle(stockReserve, func(ctx context.Context, r reservation) (string, error) {
					return r.eachLine(ctx, s.reserveOne)
				})}
			})),
		modules.New(contract.Contract{Module: "cart", Major: 1, Methods: []contract.Described{cartBuy}, Topics: []contract.AnyTopic{cartBought}},
			modules.Database(nil), fx.Populate(&s.cartDB, &s.outbox),
			modules.Serve(func(l rpc.Link) cartClient { return rpc.Bind(l, cartBuy) }, func(stock stockClient) []rpc.Handler {
				return []rpc.Handler{rpc.Handle(cartBuy, func(ctx context.Context, r []reservation) (string, error) {
					return r[0].eachLine(ctx, stock)
				})}
			}),
			modules.Job(cartBought, func(ctx context.Context, r reservation, stock stockClient) (err error) {
				if r.Note != "by stock" {
					_, err = stock(ctx, r)
				}
				return err
			})),
	}, modulestest.Dir(dir), modulestest.Delivery(func(d *model.Settings) { d.Retry = nil }))
	return s
}

func (s *keyedShop) buy(ctx context.Context, r reservation) (string, error) {
	return modulestest.Client[cartClient](s.Node, "cart", contract.Gateway)(ctx, []reservation{r})
}

func (s *keyedShop) reserve(ctx context.Context, r reservation) (string, error) {
	return modulestest.Client[stockClient](s.Node, "stock", contract.Gateway)(ctx, r)
}

// send makes a request with the key k. The headers are pairs of a name and a value.
func (s *keyedShop) send(t *testing.T, method, path string, headers ...string) modulestest.Reply {
	r := modulestest.Request{Method: method, Path: path, Header: map[string]string{"Idempotency-Key": "k"}}
	for i := 0; i < len(headers); i += 2 {
		r.Header[headers[i]] = headers[i+1]
	}
	return s.Do(t, r)
}

func (s *keyedShop) exec(t *testing.T, statement string, args ...any) {
	_, err := s.stockDB.ExecContext(t.Context(), statement, args...)
	require.NoError(t, err)
}

func (s *keyedShop) ageReplies(t *testing.T, by time.Duration) {
	s.exec(t, `UPDATE stored_replies SET created_at = created_at - $1`, by.Microseconds())
}

// asJob returns the context of a job whose event has the given age.
func asJob(t *testing.T, age time.Duration) context.Context {
	at := time.Now().Add(-age).UnixMilli()
	return callctx.WithCause(t.Context(), fmt.Sprintf("%08x-%04x-7000-8000-000000000000", at>>16, at&0xffff))
}

// TestIdempotencyKeys sends each first request to one replica, and its repeats to another. On SQLite both are the same.
func TestIdempotencyKeys(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, mode := range append(modulestest.Modes(), modulestest.InProcess.OnPostgres(), modulestest.Wire.OnPostgres()) {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			a := startKeyedShop(t, mode, t.TempDir())
			b := a
			if a.Database != "" {
				b = startKeyedShop(t, mode, a.Dir)
			}
			run := func(name string, wantReserved int, test func(*testing.T)) {
				t.Run(name, func(t *testing.T) {
					a.exec(t, `DELETE FROM reserved`)
					a.exec(t, `DELETE FROM stored_replies`)
					test(t)
					var reserved int
					require.NoError(t, b.stockDB.QueryRowContext(t.Context(), `SELECT count(*) FROM reserved`).Scan(&reserved))
					require.Equal(t, wantReserved, reserved)
				})
			}
			checkKeysOfRoutes(a, b, run)
			checkKeysOfCalls(a, b, run)
			checkKeysOfJobs(a, b, run)
			checkKeysOfClientsAndJobs(a, b, run)
			checkStoredKeyFormat(a, b, run)
		})
	}
}

const keyReused = "idempotency_key_reused"

func checkKeysOfRoutes(a, b *keyedShop, run func(string, int, func(*testing.T))) {
	run("a cart in a route", 1, func(t *testing.T) {
		a.send(t, "POST", "/stock/xyz").Problem(t, 422, keyReused)
		b.send(t, "POST", "/stock/xyz").Problem(t, 422, keyReused)
	})
	run("a route with a key for each line", 3, func(t *testing.T) {
		require.JSONEq(t, `"xyz"`, string(a.send(t, "POST", "/stock/xyz?parts=true&note=5").Body))
		require.JSONEq(t, `"xyz"`, string(b.send(t, "POST", "/stock/xyz?note=5&parts=true", "User-Agent", "another").Body))
	})
	for name, other := range map[string][]string{
		"query": {"POST", "/stock/x?note=500"}, "method": {"DELETE", "/stock/x"},
		"header": {"POST", "/stock/x", "X-Currency", "USD"}, "cookie": {"POST", "/stock/x", "Cookie", "basket=2"},
	} {
		run("another "+name, 1, func(t *testing.T) {
			require.Equal(t, 200, a.send(t, "POST", "/stock/x").Status)
			b.send(t, other[0], other[1], other[2:]...).Problem(t, 422, keyReused)
		})
	}
	run("a route without a body", 1, func(t *testing.T) {
		require.Equal(t, 200, a.send(t, "DELETE", "/stock/x").Status)
		require.Equal(t, 200, b.send(t, "DELETE", "/stock/x").Status)
	})
	run("users of a public route", 1, func(t *testing.T) {
		require.Equal(t, 200, a.send(t, "POST", "/stock/x", "Authorization", "Bearer ada").Status)
		require.Equal(t, 200, b.send(t, "POST", "/stock/x", "Authorization", "Bearer ADA").Status, "a new token of the same user")
		b.send(t, "POST", "/stock/x", "Authorization", "Bearer bob").Problem(t, 422, keyReused)
		b.send(t, "POST", "/stock/x").Problem(t, 422, keyReused)
	})
	run("a reply of release 0.4", 0, func(t *testing.T) {
		fingerprint := sha256.Sum256([]byte("/stock/x\x00"))
		a.exec(t, `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('', 'stock.reserve', 'k', $1, '"old"', $2)`, fingerprint[:], time.Now().UnixMicro())
		require.JSONEq(t, `"old"`, string(b.send(t, "POST", "/stock/x?note=5", "Authorization", "Bearer ada").Body))
	})
}

func checkKeysOfCalls(a, b *keyedShop, run func(string, int, func(*testing.T))) {
	for name, call := range map[string]func(*keyedShop, context.Context, reservation) (string, error){
		"a loop of calls": (*keyedShop).buy, "a loop of Do": (*keyedShop).reserve,
	} {
		run(name, 1, func(t *testing.T) {
			for _, s := range []*keyedShop{a, b} {
				_, err := call(s, t.Context(), reservation{SKUs: "xyz", Once: contract.Once{Key: "k"}})
				modulestest.Refused(t, err, status.Invalid, keyReused)
			}
		})
		run(name+" with a key for each line", 3, func(t *testing.T) {
			r := reservation{SKUs: "xyz", Parts: true, Once: contract.Once{Key: strings.Repeat("k", contract.MaxOnceKey)}}
			for _, s := range []*keyedShop{a, b} {
				reply, err := call(s, t.Context(), r)
				require.NoError(t, err)
				require.Equal(t, "xyz", reply)
			}
			r.Note = "another"
			_, err := call(b, t.Context(), r)
			modulestest.Refused(t, err, status.Invalid, keyReused)
		})
	}
}

func checkKeysOfJobs(a, b *keyedShop, run func(string, int, func(*testing.T))) {
	const day = 24 * time.Hour
	r := reservation{SKUs: "x", Once: contract.Once{Key: "k"}}
	run("a job repeats its call after weeks", 1, func(t *testing.T) {
		require.NoError(t, storage.Transact(t.Context(), a.cartDB, func(ctx context.Context) error {
			return a.outbox.Publish(ctx, cartBought.Fact(r))
		}))
		a.AwaitEvents(t)
		a.ageReplies(t, 29*day)
		_, err := b.buy(asJob(t, 29*day), r)
		require.NoError(t, err)
	})
	for note, reason := range map[string]string{"by stock": "^", "by cart": "^call of stock.reserve: "} {
		run("a loop in a job "+note, 1, func(t *testing.T) {
			require.NoError(t, storage.Transact(t.Context(), a.cartDB, func(ctx context.Context) error {
				return a.outbox.Publish(ctx, cartBought.Fact(reservation{SKUs: "xy", Note: note, Once: contract.Once{Key: note}}))
			}))
			a.AwaitEvents(t)
			var got string
			require.NoError(t, a.cartDB.QueryRowContext(t.Context(), `SELECT reason FROM deliveries WHERE key = $1`, note).Scan(&got))
			require.Regexp(t, reason+keyReused, got)
		})
	}
	run("a job outlives its reply", 1, func(t *testing.T) {
		_, err := a.buy(asJob(t, 0), r)
		require.NoError(t, err)
		_, err = b.buy(asJob(t, 32*day), r)
		require.NoError(t, err, "the reply is still there")
		a.ageReplies(t, 32*day)
		_, err = b.buy(asJob(t, 32*day), r)
		modulestest.Refused(t, err, status.Conflict, "idempotency_key_expired")
	})
	handedOn := reservation{SKUs: "x", Once: contract.Once{Key: "k", Fingerprint: []byte("of a request")}}
	run("a request hands its key to a job", 1, func(t *testing.T) {
		_, err := a.buy(modulestest.As(t, "ada"), handedOn)
		require.NoError(t, err)
		for _, age := range []time.Duration{0, 29 * day} {
			a.ageReplies(t, age)
			_, err = b.buy(asJob(t, age), handedOn)
			modulestest.Refused(t, err, status.Invalid, keyReused)
			_, err = b.reserveOne(asJob(t, age), handedOn) // a job of the module itself
			modulestest.Refused(t, err, status.Invalid, keyReused)
		}
	})
	run("a plain handler hands its key to a job", 1, func(t *testing.T) {
		_, err := a.reserveOne(modulestest.As(t, "ada"), handedOn)
		require.NoError(t, err)
		_, err = b.buy(asJob(t, 0), handedOn)
		modulestest.Refused(t, err, status.Invalid, keyReused)
	})
	run("one run uses a key for two users", 2, func(t *testing.T) {
		ctx := callctx.WithKeyScope(t.Context(), new(keyscope.Scope))
		for _, user := range []string{"ada", "bob"} {
			_, err := a.reserveOne(contract.WithPrincipal(ctx, contract.Principal{Subject: user}), r)
			require.NoError(t, err)
		}
	})
	run("a request races its job", 1, func(t *testing.T) {
		errs := make(chan error)
		go func() { _, err := a.buy(modulestest.As(t, "ada"), handedOn); errs <- err }()
		go func() { _, err := b.buy(asJob(t, 0), handedOn); errs <- err }()
		modulestest.Refused(t, errors.Join(<-errs, <-errs), status.Invalid, keyReused)
	})
}

// checkKeysOfClientsAndJobs lets clients use the key of a job, mostly for the very same call.
func checkKeysOfClientsAndJobs(a, b *keyedShop, run func(string, int, func(*testing.T))) {
	r := reservation{SKUs: "x", Once: contract.Once{Key: "k"}}
	succeeding := func(ctx func(*testing.T) context.Context, call func(*keyedShop, context.Context, reservation) (string, error), r reservation,
	) func(*testing.T, *keyedShop) {
		return func(t *testing.T, s *keyedShop) {
			_, err := call(s, ctx(t), r)
			require.NoError(t, err)
		}
	}
	job := func(t *testing.T) context.Context { return asJob(t, 0) }
	schedule := func(t *testing.T) context.Context { return callctx.InBackground(t.Context()) }
	user := func(t *testing.T) context.Context { return modulestest.As(t, "ada") }
	withFingerprint := func(text string) reservation {
		return reservation{SKUs: "x", Once: contract.Once{Key: "k", Fingerprint: []byte(text)}}
	}
	clients := map[string]func(*testing.T, *keyedShop){
		"a header":    func(t *testing.T, s *keyedShop) { require.Equal(t, 200, s.send(t, "POST", "/stock/x").Status) },
		"a form":      succeeding((*testing.T).Context, (*keyedShop).buy, r),
		"a user":      succeeding(user, (*keyedShop).buy, withFingerprint("of a request")),
		"a user's Do": succeeding(user, (*keyedShop).reserveOne, r),
	}
	background := map[string]func(*testing.T, *keyedShop){
		"a job":                    succeeding(job, (*keyedShop).buy, r),
		"a job's Do":               succeeding(job, (*keyedShop).reserveOne, r),
		"a job with a fingerprint": succeeding(job, (*keyedShop).buy, withFingerprint("its own")),
		"a schedule":               succeeding(schedule, (*keyedShop).buy, r),
	}
	for clientName, client := range clients {
		for workName, work := range background {
			run(clientName+" before "+workName, 2, func(t *testing.T) {
				client(t, a)
				work(t, a)
				client(t, b)
				work(t, b)
			})
			run(clientName+" after "+workName, 2, func(t *testing.T) {
				work(t, a)
				client(t, a)
				work(t, b)
				client(t, b)
			})
		}
	}
	run("a job's reply outlives the client's", 3, func(t *testing.T) {
		clients["a header"](t, a)
		background["a job"](t, a)
		a.ageReplies(t, 48*time.Hour)
		background["a job"](t, b)
		clients["a header"](t, b)
		background["a job"](t, b)
	})
}

// checkStoredKeyFormat reads a reply with hashes, and its claim, as the first release with them writes them. Their key comes from For.
func checkStoredKeyFormat(a, b *keyedShop, run func(string, int, func(*testing.T))) {
	const key = "k/b644798fb6e0bd30c9d84203ee598955"
	answer := strings.NewReplacer("0", " ", "1", "\t", "2", "\r").Replace(`"kept"
2001111011210210220102211001110200121
1010122122202200021221222220202201210221
11012111022000110201012222001010020100210`)
	run("the stored format", 0, func(t *testing.T) {
		fingerprint, now := sha256.Sum256([]byte("/stock/x\x00")), time.Now().UnixMicro()
		a.exec(t, `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('', 'stock.reserve', $1, $2, $3, $4)`, key, fingerprint[:], answer, now)
		require.JSONEq(t, `"kept"`, string(b.send(t, "POST", "/stock/x?parts=true", "X-Currency", "EUR", "Authorization", "Bearer ada").Body))
		b.send(t, "POST", "/stock/x?parts=true").Problem(t, 422, keyReused)
		r := reservation{SKUs: "x", Parts: true, Once: contract.Once{Key: "k", Fingerprint: fingerprint[:]}}
		_, err := b.buy(t.Context(), r)
		require.NoError(t, err)

		a.exec(t, `UPDATE stored_replies SET subject = $1, key = '3fda09f4e6e1a98b', answer = 'request', fingerprint = $2`, "module::"+key, []byte{})
		_, err = b.buy(asJob(t, 0), r)
		modulestest.Refused(t, err, status.Invalid, keyReused)
	})
}
