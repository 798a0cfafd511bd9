package modules_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// Each version of a bill has more fields than the one before.
type (
	billV1 struct {
		Cents, Tip int
		Lines      []struct{ SKU string }
		Taxes      map[string]struct{ Rate int }
		Payer      *struct{ Name string }
		Once       contract.Once
	}
	billV2 struct {
		Cents, Tip int
		Currency   string
		Lines      []struct{ SKU, Unit string }
		Taxes      map[string]struct{ Rate, Base int }
		Payer      *struct{ Name, City string }
		Once       contract.Once
	}
	billV3 struct {
		BillFields
		*BillNote
	}
	BillFields billV2
	BillNote   struct{ Note string }
)

// fullBill is decoded into each version, so a release fills all fields that it has, except for the tip and the payer's name.
const fullBill = `{"Cents":5,"Currency":"EUR","Lines":[{"SKU":"a","Unit":"kg"}],"Taxes":{"vat":{"Rate":7,"Base":5}},
	"Payer":{"City":"Ulm"},"Note":"thanks"}`

// billingNames are the names of the called and the calling module in one release.
type billingNames struct{ callee, caller string }

var firstNames = billingNames{"fee", "desk"}

func (n billingNames) flow() steps.Flow[string] {
	key := func(invoice string) string { return invoice }
	return steps.Flow[string]{Name: n.caller + ".pay", Key: key, Deadline: time.Hour, Keep: time.Hour, Retry: []time.Duration{time.Minute}}
}

// billing is a program whose releases run on the same data.
type billing struct {
	t    *testing.T
	mode modulestest.Mode
	dir  string
	// methods are the names of the next release's methods, which share one operation. Callers use the one at the index called.
	methods []string
	called  int

	node         *modulestest.Node
	names        billingNames
	db, callerDB *sql.DB
	runs         *steps.Store
	// stepResults gets the result of each call that the flow's step makes.
	stepResults chan error
	// charge sends fullBill, after the members of the JSON object changes have replaced its own.
	charge func(ctx context.Context, from contract.Caller, key, changes string) (int, error)
}

func eachBilling(t *testing.T, test func(*testing.T, *billing)) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire, modulestest.InProcess.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			test(t, &billing{t: t, mode: mode, dir: t.TempDir(), methods: []string{"charge"}, stepResults: make(chan error, 10)})
		})
	}
}

// deployBilling replaces the running release.
func deployBilling[Bill any](b *billing, names billingNames) {
	type client func(context.Context, Bill) (int, error)
	method := func(name string) contract.Method[Bill, int] {
		return contract.Method[Bill, int]{Name: names.callee + "." + name, Callers: []contract.Caller{contract.Gateway}}
	}
	var methods []contract.Described
	for _, name := range b.methods {
		methods = append(methods, method(name))
	}
	newClient := func(l rpc.Link) client {
		var clients []client
		for _, name := range b.methods {
			clients = append(clients, rpc.Bind(l, method(name)))
		}
		return func(ctx context.Context, bill Bill) (int, error) { return clients[b.called](ctx, bill) }
	}
	newBill := func(once contract.Once, changes string) (bill Bill) {
		require.NoError(b.t, json.Unmarshal([]byte(fullBill), &bill))
		require.NoError(b.t, json.Unmarshal([]byte(changes), &bill))
		b.copyFields(SaleKey{once}, &bill)
		return bill
	}
	operation := names.callee + ".charge"
	handlers := func(replies *idempotency.Store, db *sql.DB) (all []rpc.Handler) {
		charge := func(ctx context.Context, bill Bill) (int, error) {
			var keyed SaleKey
			b.copyFields(bill, &keyed)
			number, _, err := idempotency.Do(ctx, replies, operation, keyed.Once, func(ctx context.Context) (number int, err error) {
				err = db.QueryRowContext(ctx, `UPDATE charges SET total = total + 1 RETURNING total`).Scan(&number)
				return number, err
			})
			return number, err
		}
		for _, name := range b.methods {
			all = append(all, rpc.Handle(method(name), charge))
		}
		return all
	}
	routes := func(a *web.API, charge client) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/charges", ID: "charge", Keyed: true, Access: web.Public},
			func(ctx context.Context, _ *struct{}) (*web.JSON[int], error) {
				return web.Reply(charge(ctx, newBill(web.OnceOf(ctx), `{"Payer":{"Name":"`+rand.Text()+`"}}`)))
			})
	}
	isFirstRelease := b.node == nil
	pay := func(r *steps.Run, _ string, charge client) error {
		return steps.Exec(r, "charge", func(ctx context.Context, once contract.Once, _ struct{}) error {
			_, err := charge(ctx, newBill(once, `{}`))
			b.stepResults <- err
			if isFirstRelease {
				return errNoResponse
			}
			return err
		}, struct{}{}, steps.Final())
	}
	b.start(names, methods,
		[]any{modules.Routes(routes), modules.Serve(newClient, handlers)},
		[]any{modules.Flow(names.flow(), pay)})
	b.charge = func(ctx context.Context, from contract.Caller, key, changes string) (int, error) {
		once := contract.Once{Key: key, Fingerprint: []byte("of a request")} // so a job with a user's key counts as that user's job
		return modulestest.Client[client](b.node, names.callee, from)(ctx, newBill(once, changes))
	}
}

func (b *billing) start(names billingNames, methods []contract.Described, callee, caller []any) {
	if b.node != nil {
		b.node.Stop()
	}
	const migration = "-- +goose Up\nCREATE TABLE charges (total bigint);\nINSERT INTO charges VALUES (0);"
	callee = append(callee, modules.Database(fstest.MapFS{"migrations/1_charges.sql": {Data: []byte(migration)}}), fx.Populate(&b.db))
	caller = append(caller, modules.Database(nil), fx.Populate(&b.callerDB, &b.runs))
	if names.callee != firstNames.callee {
		callee = append(callee, modules.RenamedFrom(firstNames.callee))
	}
	if names.caller != firstNames.caller {
		caller = append(caller, modules.RenamedFrom(firstNames.caller))
	}
	b.names = names
	b.node = modulestest.Start(b.t, b.mode, []modules.Module{
		gatewayfx.With(gatewayfx.Options{Authenticator: func() web.Authenticator { return tokenIsSubject{} }}),
		modules.New(contract.Contract{Module: names.callee, Major: 1, Methods: methods}, callee...).Grant(methods[0], names.caller),
		modules.New(contract.Contract{Module: names.caller, Major: 1}, caller...),
	}, modulestest.Dir(b.dir))
}

func (b *billing) copyFields(from, to any) {
	data, err := json.Marshal(from)
	require.NoError(b.t, err)
	require.NoError(b.t, json.Unmarshal(data, to))
}

// chargeAsEach sends the bill as a user, a job, the calling module and an HTTP client, and returns the replies.
func (b *billing) chargeAsEach(key string) (numbers [4]int) {
	b.t.Helper()
	var errs [3]error
	numbers[0], errs[0] = b.charge(modulestest.As(b.t, "ada"), contract.Gateway, key+" of a user", `{}`)
	numbers[1], errs[1] = b.charge(newJobContext(b.t), contract.Gateway, key+" of a job", `{}`)
	numbers[2], errs[2] = b.charge(b.t.Context(), contract.Caller(b.names.caller), key+" of a module", `{}`)
	require.NoError(b.t, errors.Join(errs[:]...))
	reply := b.node.Do(b.t, modulestest.Request{Method: "POST", Path: "/charges", Header: map[string]string{"Idempotency-Key": key}})
	require.NoError(b.t, json.Unmarshal(reply.Body, &numbers[3]), "%s", reply.Body)
	return numbers
}

func (b *billing) requireRefused(ctx context.Context, key, changes string) {
	b.t.Helper()
	_, err := b.charge(ctx, contract.Gateway, key, changes)
	require.Error(b.t, err, changes)
	modulestest.Refused(b.t, err, status.Invalid, keyReused)
}

// requireOnlyRepeats checks that the keys of chargeAsEach give their first replies, and serve no other work.
func (b *billing) requireOnlyRepeats(key string, first [4]int) {
	b.t.Helper()
	require.Equal(b.t, first, b.chargeAsEach(key))
	ada := modulestest.As(b.t, "ada")
	for _, changes := range []string{
		`{"Cents":6}`, `{"Cents":0}`, `{"Tip":1}`, `{"Lines":[{},{}]}`, `{"Lines":[{"SKU":"b"}]}`, `{"Taxes":{"duty":{}}}`,
		`{"Payer":null}`, `{"Payer":{"Name":"Ada"}}`,
	} {
		b.requireRefused(ada, key+" of a user", changes)
	}
	b.requireRefused(newJobContext(b.t), key+" of a user", `{}`)
	b.requireRefused(ada, key+" of a job", `{}`)
}

// keepOnlyHashesOf05 cuts the replies off after the four lines of release 0.5. TestRelease05FindsItsHashes checks those lines.
func (b *billing) keepOnlyHashesOf05(keys ...string) {
	for _, key := range keys {
		var answer string
		require.NoError(b.t, b.db.QueryRowContext(b.t.Context(), `SELECT answer FROM stored_replies WHERE key = $1`, key).Scan(&answer))
		answer = strings.Join(strings.Split(answer, "\n")[:5], "\n")
		_, err := b.db.ExecContext(b.t.Context(), `UPDATE stored_replies SET answer = $1, hashes = NULL WHERE key = $2`, answer, key)
		require.NoError(b.t, err)
	}
}

func TestRetrySurvivesADeploy(t *testing.T) {
	t.Parallel()
	for name, deploy := range map[string]func(*billing){
		"new fields":     func(b *billing) { deployBilling[billV2](b, firstNames) },
		"renamed callee": func(b *billing) { deployBilling[billV1](b, billingNames{"billing", "desk"}) },
		"renamed caller": func(b *billing) { deployBilling[billV1](b, billingNames{"fee", "counter"}) },
		"two deploys": func(b *billing) {
			deployBilling[billV2](b, firstNames)
			deployBilling[billV3](b, billingNames{"billing", "counter"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name != "two deploys" {
				testenv.Deep(t)
			}
			eachBilling(t, func(_ *testing.T, b *billing) {
				deployBilling[billV1](b, firstNames)
				before := b.chargeAsEach("before")
				of05 := b.chargeAsEach("0.5")
				b.keepOnlyHashesOf05("0.5", "0.5 of a user", "0.5 of a job", "0.5 of a module")

				deploy(b)
				b.requireOnlyRepeats("before", before)
				b.requireOnlyRepeats("0.5", of05)
				after := b.chargeAsEach("after")

				deployBilling[billV1](b, firstNames)
				b.requireOnlyRepeats("before", before)
				b.requireOnlyRepeats("after", after)
			})
		})
	}
}

func TestNewFieldCountsIfBothRequestsHaveIt(t *testing.T) {
	t.Parallel()
	eachBilling(t, func(t *testing.T, b *billing) {
		const noNewValues = `{"Currency":"","Lines":[{"Unit":""}],"Taxes":{"vat":{"Rate":7}},"Payer":{"City":""}}`
		deployBilling[billV1](b, firstNames)
		deployBilling[billV2](b, firstNames)
		for key, changes := range map[string]string{"zero": noNewValues, "filled": `{}`} {
			_, err := b.charge(t.Context(), contract.Gateway, key, changes)
			require.NoError(t, err)
		}
		for _, deploy := range []func(*billing, billingNames){deployBilling[billV2], deployBilling[billV3]} {
			deploy(b, firstNames)
			b.requireRefused(t.Context(), "zero", `{}`)
			b.requireRefused(t.Context(), "filled", noNewValues)
			b.requireRefused(t.Context(), "filled", `{"Currency":"USD"}`)
		}
	})
}

func TestStepThatHasPaidSurvivesADeploy(t *testing.T) {
	t.Parallel()
	eachBilling(t, func(t *testing.T, b *billing) {
		deployBilling[billV1](b, firstNames)
		require.NoError(t, storage.Transact(t.Context(), b.callerDB, func(ctx context.Context) error {
			_, err := firstNames.flow().Start(ctx, b.runs, "1001")
			return err
		}))
		require.NoError(t, <-b.stepResults)
		b.node.AwaitEvents(t)

		deployBilling[billV2](b, billingNames{"billing", "counter"})
		b.node.Advance(t, 5*time.Minute)
		require.NotEmpty(t, b.stepResults)
		require.NoError(t, <-b.stepResults)
		var charges int
		require.NoError(t, b.db.QueryRowContext(t.Context(), `SELECT total FROM charges`).Scan(&charges))
		require.Equal(t, 1, charges)
	})
}

// attemptOf returns the context of a new attempt of a job. It is that of a step if work is the key of its calls.
func (b *billing) attemptOf(work string) context.Context {
	scope := &keyscope.Scope{Facts: keyscope.Facts{EventTime: time.Now().Unix()}, Origin: keyscope.Hash(work)}
	return callctx.WithKeyScope(b.t.Context(), scope)
}

func (b *billing) requireCharge(ctx context.Context, key string, wantNumber int) {
	b.t.Helper()
	number, err := b.charge(ctx, contract.Gateway, key, `{}`)
	require.NoError(b.t, err)
	require.Equal(b.t, wantNumber, number)
}

func (b *billing) requireUndecided(ctx context.Context, key string) {
	b.t.Helper()
	_, err := b.charge(ctx, contract.Gateway, key, `{}`)
	modulestest.Refused(b.t, err, status.Conflict, "reply_incompatible")
	require.ErrorContains(b.t, err, "has already taken effect under another release")
}

func TestOriginDecidesIfCallsCannotBeCompared(t *testing.T) {
	t.Parallel()
	type otherFields struct {
		Cents    float64
		Currency string
		Once     contract.Once
	}
	for name, change := range map[string]struct {
		methods []string
		deploy  func(*billing, billingNames)
	}{
		"other fields":   {[]string{"charge"}, deployBilling[otherFields]},
		"renamed method": {[]string{"send"}, deployBilling[billV1]},
		"second method":  {[]string{"send", "charge"}, deployBilling[billV2]},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachBilling(t, func(t *testing.T, b *billing) {
				post := modulestest.Request{Method: "POST", Path: "/charges", Header: map[string]string{"Idempotency-Key": "client"}}
				deployBilling[billV1](b, firstNames)
				b.requireCharge(b.attemptOf("job"), "before", 1)
				b.requireCharge(b.attemptOf("step of 0.5"), "step of 0.5", 2)
				b.requireCharge(b.attemptOf("job"), "job of 0.5", 3)
				b.keepOnlyHashesOf05("step of 0.5", "job of 0.5")
				b.requireCharge(t.Context(), "no job", 4)
				require.JSONEq(t, "5", string(b.node.Do(t, post).Body))

				b.methods = change.methods
				change.deploy(b, firstNames)
				retry := b.attemptOf("job")
				b.requireCharge(retry, "before", 1)
				b.requireRefused(retry, "before", `{"Cents":6}`) // the second call of a loop with one key
				b.requireUndecided(b.attemptOf("another job"), "before")
				b.requireRefused(callctx.InBackground(t.Context()), "before", `{}`)
				b.requireCharge(b.attemptOf("step of 0.5"), "step of 0.5", 2)
				b.requireUndecided(b.attemptOf("job"), "job of 0.5")
				b.requireUndecided(t.Context(), "no job")
				require.JSONEq(t, "5", string(b.node.Do(t, post).Body))
				b.requireCharge(b.attemptOf("job"), "after", 6)
				b.requireRefused(b.attemptOf("job"), "after", `{"Cents":6}`)

				b.methods = []string{"charge"}
				deployBilling[billV1](b, firstNames)
				b.requireCharge(b.attemptOf("job"), "after", 6)
			})
		})
	}
}

func TestOriginExcusesNoKnownDifference(t *testing.T) {
	t.Parallel()
	eachBilling(t, func(t *testing.T, b *billing) {
		b.methods = []string{"charge", "refund"}
		deployBilling[billV1](b, firstNames)
		b.requireCharge(b.attemptOf("job"), "before", 1)

		b.methods = []string{"charge", "refund", "send"}
		deployBilling[billV1](b, firstNames)
		b.requireCharge(b.attemptOf("job"), "after", 2)
		b.called = 1
		b.requireRefused(b.attemptOf("job"), "before", `{}`) // both releases have both methods
		b.called = 2
		b.requireRefused(b.attemptOf("job"), "after", `{}`) // one release has made both calls
		b.requireRefused(b.attemptOf("job"), "before", `{"Cents":6}`)

		b.called = 0
		deployBilling[billV2](b, firstNames)
		b.requireRefused(b.attemptOf("job"), "before", `{"Cents":6}`)
		b.requireRefused(callctx.InBackground(t.Context()), "before", `{}`) // an anonymous client
	})
}

// TestFormatOfReplyWithItsMethod has the hashes in base 3. Never change them.
func TestFormatOfReplyWithItsMethod(t *testing.T) {
	t.Parallel()
	const want = `1
1
1210002122102202120121222201000120011211
0
0
200122201011010
111010012022202020100121102000000120020
200122201011010
200001102100120
11122012121011021212
1221100202220201122220210120210100002221

2`
	type bill struct {
		Cents int
		Once  contract.Once
	}
	eachBilling(t, func(t *testing.T, b *billing) {
		deployBilling[bill](b, firstNames)
		_, err := b.charge(b.attemptOf("job"), contract.Gateway, "k", `{}`)
		require.NoError(t, err)
		var answer string
		require.NoError(t, b.db.QueryRowContext(t.Context(), `SELECT answer FROM stored_replies WHERE key = 'k'`).Scan(&answer))
		require.Equal(t, want, strings.NewReplacer(" ", "0", "\t", "1", "\r", "2").Replace(answer))
	})
}
