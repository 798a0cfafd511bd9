package systemtest

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/baggage"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// This file has the program of TestSplitChangesNoResult. For GET /cases/NAME, the module front observes the module back.

// awkwardCase is one observation. want is its result on several nodes, and wantPlain that in a plain single process, if it differs.
type awkwardCase struct {
	name, want, wantPlain string
	handler               rpc.Handler
	bind                  func(rpc.Link) (observe func(context.Context) string)
}

func (c awkwardCase) Info() contract.Info { return c.handler.Info() }

func (c awkwardCase) butPlain(want string) awkwardCase {
	c.wantPlain = want
	return c
}

// newCase returns a case with a method of its own, which back serves and front calls.
func newCase[T any](name, want string, serve callOf[T], observe func(context.Context, callOf[T]) (any, error)) awkwardCase {
	m := contract.Method[T, T]{Name: "back." + name, Callers: []contract.Caller{"front", contract.Gateway, contract.Node}}
	return awkwardCase{name: name, want: want, handler: rpc.Handle(m, serve), bind: func(l rpc.Link) func(context.Context) string {
		call := rpc.Bind(l, m)
		return func(ctx context.Context) string {
			result, err := observe(ctx, call)
			if err != nil {
				return status.From(err).Name()
			}
			return fmt.Sprint(result)
		}
	}}
}

type callOf[T any] = func(context.Context, T) (T, error)

func echoRequest[T any](_ context.Context, v T) (T, error) { return v, nil }

// valueCase sends a value there and back.
func valueCase[T any](name string, sent T) awkwardCase {
	return newCase(name, "true", echoRequest[T], func(ctx context.Context, call callOf[T]) (any, error) {
		arrived, err := call(ctx, sent)
		return reflect.DeepEqual(sent, arrived), err
	})
}

// contextCase shows what a method finds in a context that its caller has changed.
func contextCase(name, want string, change func(context.Context) context.Context) awkwardCase {
	return newCase(name, want, func(ctx context.Context, _ string) (string, error) { return describeContext(ctx), nil },
		func(ctx context.Context, call callOf[string]) (any, error) { return call(change(ctx), "") })
}

// errorCase shows what a caller finds in a method's error.
func errorCase(name, want string, fail func() error, describe func(error) any) awkwardCase {
	return newCase(name, want, func(context.Context, string) (string, error) { return "", fail() },
		func(ctx context.Context, call callOf[string]) (any, error) {
			_, err := call(ctx, "")
			return describe(err), nil
		})
}

var (
	tenantValue = contract.ContextValue[string]{Name: "tenant"}
	wasObserved = contract.Topic[string]{Name: "front.observed", Schema: 1, Key: func(key string) string { return key }}
	wasCounted  = contract.Topic[int]{Name: "front.counted", Schema: 1, Key: func(int) string { return "series" }}
	wasHandled  = contract.Topic[string]{Name: "back.handled", Schema: 1, Key: func(key string) string { return key }}
)

// lossyPatch loses a pointer to nil between nodes, which its tag allows.
type lossyPatch struct {
	Name **string `holon:"lossy"`
}

type undeclaredKey struct{}

// describeContext returns the user, the tenant, a member of the baggage, and an undeclared value.
func describeContext(ctx context.Context) string {
	tenant, _ := tenantValue.Of(ctx)
	undeclared, _ := ctx.Value(undeclaredKey{}).(string)
	return strings.Join([]string{contract.PrincipalOf(ctx).Subject, tenant, baggage.FromContext(ctx).Member("plan").Value(), undeclared}, "|")
}

func withPlanInBaggage(plan string) func(context.Context) context.Context {
	return func(ctx context.Context) context.Context {
		member, _ := baggage.NewMemberRaw("plan", plan)
		members, _ := baggage.Baggage{}.SetMember(member)
		return baggage.ContextWithBaggage(ctx, members)
	}
}

type (
	// ForCache has both binary methods, and onlyForCache has one.
	ForCache     struct{ ID string }
	onlyForCache struct{ ID string }
)

func (c ForCache) MarshalBinary() ([]byte, error)     { return []byte(c.ID), nil }
func (c *ForCache) UnmarshalBinary(data []byte) error { c.ID = string(data); return nil }
func (c onlyForCache) MarshalBinary() ([]byte, error) { return json.Marshal(c) }

func awkwardValueCases() []awkwardCase {
	type ranked struct {
		ForCache
		Rank int
	}
	type omitted struct {
		List   []int          `json:",omitempty"`
		Map    map[string]int `json:",omitempty"`
		Number *int           `json:",omitempty"`
		Time   *time.Time     `json:",omitzero"`
	}
	type priced struct {
		At    time.Time
		Price *big.Rat
	}
	east, west := time.FixedZone("", 9*3600+60), time.FixedZone("", -5*3600-60) // no machine has these as its local zone
	return []awkwardCase{
		valueCase("null_uuid", []uuid.NullUUID{{}, {UUID: uuid.UUID{1}, Valid: true}}),
		valueCase("only_marshal_binary", onlyForCache{"a"}),
		valueCase("promoted_marshal_binary", ranked{ForCache{"a"}, 2}),
		valueCase("many_elements", make([]int, 140_000)),
		valueCase("omitted_nil", omitted{}),
		valueCase("omitted_empty", omitted{[]int{}, map[string]int{}, new(0), new(time.Time)}),
		valueCase("pointer_to_nil_slice", new([]string)),
		valueCase("offset", time.Date(2026, 3, 1, 0, 30, 0, 0, east)),
		valueCase("offset_beside_text", priced{time.Date(2026, 3, 1, 0, 30, 0, 0, east), big.NewRat(1, 3)}),
		valueCase("last_minute", time.Date(9999, 12, 31, 23, 59, 0, 0, west)),
		valueCase("sql_null", []sql.Null[time.Time]{{}, {Valid: true}}),
		valueCase("extreme_numbers", map[uint64]float64{math.MaxUint64: math.Inf(-1)}),
		valueCase("invalid_text", "\xff\x00"),
		newCase("zone_name", "+0901", echoRequest[time.Time], func(ctx context.Context, call callOf[time.Time]) (any, error) {
			at, err := call(ctx, time.Now().In(time.FixedZone("FAR", 9*3600+60)))
			return at.Format("MST"), err
		}).butPlain("FAR"),
		newCase("pointer_to_nil_pointer", "true", echoRequest[lossyPatch], func(ctx context.Context, call callOf[lossyPatch]) (any, error) {
			arrived, err := call(ctx, lossyPatch{new(*string)})
			return arrived.Name == nil, err
		}).butPlain("false"),
		newCase("shared_memory", "[2 1]", echoRequest[[]int], func(ctx context.Context, call callOf[[]int]) (any, error) {
			sent := []int{2, 1}
			arrived, err := call(ctx, sent)
			slices.Sort(arrived)
			return sent, err
		}).butPlain("[1 2]"),
	}
}

func awkwardSizeAndErrorCases() []awkwardCase {
	double := func(_ context.Context, s string) (string, error) { return s + s, nil }
	sendMiB := func(n int) func(context.Context, callOf[string]) (any, error) {
		return func(ctx context.Context, call callOf[string]) (any, error) {
			reply, err := call(ctx, strings.Repeat("x", n<<20))
			return len(reply) >> 20, err
		}
	}
	soldOut := status.New(status.Conflict, "sold_out", "sold out")
	return []awkwardCase{
		newCase("large_call", "3", echoRequest[string], sendMiB(3)),
		newCase("request_too_large", "message_too_large", double, sendMiB(5)).butPlain("10"),
		newCase("reply_too_large", "reply_too_large", double, sendMiB(3)).butPlain("6"),
		errorCase("error_too_large", "[863 true]", func() error {
			e := soldOut
			for i := range 1000 {
				e = e.WithField(fmt.Sprint("line", i), "is absent")
			}
			return e
		}, func(err error) any {
			return []any{len(status.From(err).Fields()), strings.Contains(err.Error(), "incomplete")}
		}).butPlain("[1000 false]"),
		errorCase("sentinel", "[true false]", func() error { return soldOut.WithCause(sql.ErrNoRows) },
			func(err error) any { return []bool{errors.Is(err, soldOut), errors.Is(err, sql.ErrNoRows)} }),
		errorCase("panic", "internal: internal error", func() error { panic("on purpose") }, func(err error) any { return err }),
	}
}

func awkwardContextCases() []awkwardCase {
	awaitEnd := func(ctx context.Context, _ string) (string, error) {
		<-ctx.Done()
		return "", ctx.Err()
	}
	observeEnd := func(timeout, cancelAfter time.Duration) func(context.Context, callOf[string]) (any, error) {
		return func(ctx context.Context, call callOf[string]) (any, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			defer time.AfterFunc(cancelAfter, cancel).Stop()
			_, err := call(ctx, "")
			return []bool{errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled)}, nil
		}
	}
	earlier := make(chan context.Context, 1)
	return []awkwardCase{
		contextCase("request_context", "ada|acme||", context.WithoutCancel),
		contextCase("baggage", "ada|acme|gold, 5%|", withPlanInBaggage("gold, 5%")),
		contextCase("baggage_too_large", "baggage_too_large", withPlanInBaggage(strings.Repeat("x", 9000))).
			butPlain("ada|acme|" + strings.Repeat("x", 9000) + "|"),
		contextCase("undeclared_value", "ada|acme||", func(ctx context.Context) context.Context {
			return context.WithValue(ctx, undeclaredKey{}, "mine")
		}),
		contextCase("principal_in_new_context", "ada|||", func(ctx context.Context) context.Context {
			return contract.WithPrincipal(context.Background(), contract.PrincipalOf(ctx))
		}),
		contextCase("stored_user", "principal_unproved", func(ctx context.Context) context.Context {
			return contract.WithPrincipal(ctx, contract.Principal{Subject: "ada"})
		}).butPlain("ada|acme||"),
		contextCase("added_role", "principal_unproved", func(ctx context.Context) context.Context {
			p := contract.PrincipalOf(ctx)
			p.Roles = []string{contract.RoleAdmin}
			return contract.WithPrincipal(ctx, p)
		}).butPlain("ada|acme||"),
		newCase("deadline", "[true false]", awaitEnd, observeEnd(20*time.Millisecond, time.Hour)),
		newCase("cancellation", "[false true]", awaitEnd, observeEnd(time.Hour, 20*time.Millisecond)),
		newCase("ignored_deadline", "[true false]", func(ctx context.Context, _ string) (string, error) {
			<-ctx.Done()
			<-time.After(time.Second) // the work that goes on
			return "", nil
		}, observeEnd(500*time.Millisecond, time.Hour)).butPlain("[false false]"),
		newCase("context_after_return", "context canceled", func(ctx context.Context, step string) (string, error) {
			if step == "keep" {
				earlier <- ctx
				return "", nil
			}
			return fmt.Sprint((<-earlier).Err()), nil
		}, func(ctx context.Context, call callOf[string]) (any, error) {
			if _, err := call(ctx, "keep"); err != nil {
				return nil, err
			}
			return call(ctx, "examine")
		}).butPlain("<nil>"),
	}
}

func awkwardCases() []awkwardCase {
	return slices.Concat(awkwardValueCases(), awkwardSizeAndErrorCases(), awkwardContextCases())
}

// backObserver is the client of back. It makes the observation of the named case.
type backObserver func(ctx context.Context, name string) string

// printContext returns an event handler that prints its context.
func printContext(receiver string) func(context.Context, string) error {
	return func(ctx context.Context, key string) error {
		_, err := fmt.Printf("%s of %s has %s.\n", receiver, key, describeContext(ctx))
		return err
	}
}

var trailMigrations = fstest.MapFS{"00001_trail.sql": {Data: []byte(
	"-- +holon portable\n-- +goose Up\nCREATE TABLE trail (steps text NOT NULL);\nINSERT INTO trail VALUES ('trail');\n")}}

// extendTrail appends a number and its tenant to a row, and publishes the result. It fails afterwards for the number 5.
func extendTrail(ctx context.Context, n int, db *sql.DB, outbox *events.Outbox) error {
	tenant, _ := tenantValue.Of(ctx)
	var steps string
	err := db.QueryRowContext(ctx, `UPDATE trail SET steps = steps || $1 RETURNING steps`, fmt.Sprint(" ", n, tenant)).Scan(&steps)
	if n == 5 {
		return events.Permanent(err)
	}
	return errors.Join(err, outbox.Publish(ctx, wasHandled.Fact(steps)))
}

func backModule() modules.Module {
	c, cases := contract.Contract{Module: "back", Major: 1, Topics: []contract.AnyTopic{wasHandled}}, awkwardCases()
	var handlers []rpc.Handler
	for _, one := range cases {
		c.Methods, handlers = append(c.Methods, one), append(handlers, one.handler)
	}
	return modules.New(c, modules.Database(trailMigrations), modules.On(wasCounted, extendTrail),
		modules.Serve(func(l rpc.Link) backObserver {
			bound := make(map[string]func(context.Context) string)
			for _, one := range cases {
				bound[one.name] = one.bind(l)
			}
			return func(ctx context.Context, name string) string { return bound[name](ctx) }
		}, func() []rpc.Handler { return handlers }),
		modules.Routes(func(a *web.API, observe backObserver) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/typed", ID: "typed"},
				func(ctx context.Context, in struct{ Case string }) (string, error) { return observe(ctx, in.Case), nil })
		}),
		modules.On(wasObserved, func(ctx context.Context, key string, outbox *events.Outbox) error {
			return errors.Join(printContext("first handler")(ctx, key), outbox.Publish(ctx, wasHandled.Fact(key)))
		}),
		modules.Job(wasObserved, printContext("job")), modules.On(wasHandled, printContext("next handler")),
		modules.Watch(wasObserved, func(ctx context.Context, key string) { _ = printContext("watcher")(ctx, key) }))
}

func frontHandler(observe backObserver, db *sql.DB, outbox *events.Outbox) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /cases/{name}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, observe(r.Context(), r.PathValue("name"))) })
	mux.HandleFunc("POST /cases/{key}", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, storage.Transact(withPlanInBaggage("gold")(r.Context()), db, func(ctx context.Context) error {
			key := r.PathValue("key")
			return errors.Join(outbox.Publish(ctx, wasObserved.Fact(key+" event")), outbox.PublishAt(ctx, time.Now(), wasObserved.Fact(key+" timer")))
		}))
	})
	mux.HandleFunc("POST /cases/series", func(w http.ResponseWriter, r *http.Request) {
		var tenants map[int]string
		_ = json.NewDecoder(r.Body).Decode(&tenants)
		fmt.Fprint(w, storage.Transact(r.Context(), db, func(ctx context.Context) (err error) {
			for _, n := range slices.Sorted(maps.Keys(tenants)) {
				ctx := ctx
				if tenants[n] != "" {
					ctx, _ = tenantValue.With(ctx, tenants[n])
				}
				err = errors.Join(err, outbox.Publish(ctx, wasCounted.Fact(n)))
			}
			return err
		}))
	})
	return mux
}

// tokenAsUser takes any token for the ID of a user.
type tokenAsUser struct{}

func (tokenAsUser) Authenticate(_ context.Context, token string) (contract.Principal, error) {
	return contract.Principal{Subject: token}, nil
}

func tenantFromHeader(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ctx, err := tenantValue.With(r.Context(), r.Header.Get("Shop")); err == nil && r.Header.Get("Shop") != "" {
			r = r.WithContext(ctx)
		}
		next.ServeHTTP(w, r)
	})
}

var observeCommand = program.Command{Name: "observe", Help: "call for a tenant", Run: func(ctx context.Context, in program.CommandInvocation) error {
	var observe backObserver
	ctx, err := tenantValue.With(ctx, "acme")
	if err = errors.Join(err, in.Connect(&observe)); err == nil {
		fmt.Fprint(in.Out, observe(ctx, "request_context"))
	}
	return err
}}

func awkwardProgram() program.Program {
	return program.Program{Name: "awkward", Commands: []program.Command{observeCommand}, Modules: kernel.OpenAll(
		gatewayfx.With(gatewayfx.Options{
			Authenticator: func() web.Authenticator { return tokenAsUser{} }, Middleware: []func(http.Handler) http.Handler{tenantFromHeader},
		}),
		modules.New(contract.Contract{Module: "front", Major: 1, Topics: []contract.AnyTopic{wasObserved, wasCounted}},
			modules.Database(nil), modules.Handler(modules.HTTP{Prefix: "/cases/", Handler: frontHandler})),
		backModule(),
	)}
}
