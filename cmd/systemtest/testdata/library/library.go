// Package library is a tool library, in its first release and after each of many changes. Module loan makes loans and module fee charges
// for them. Every loan lasts 3 days at 100 cents a day, so any other amount is a wrong result.
//
// The variable LIBRARY_CHANGE selects the release. Each charge is appended to the file "charges" in the folder LIBRARY_DIR. While that
// folder has a file "hold", events wait.
package library

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing/fstest"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// Main runs the release that LIBRARY_CHANGE names.
func Main() int {
	change := os.Getenv("LIBRARY_CHANGE")
	declare := declarationsByChange[change]
	if declare == nil {
		declare = declareModules[cents, cents, cents]
	}
	return cmd.Program{Name: "library", Version: "1-" + strings.ReplaceAll(change, " ", "-"), Modules: declare(change)}.Main()
}

// declarationsByChange has the releases that change the type of the request, the reply or the event.
var declarationsByChange = map[string]func(change string) []modules.Module{
	"add a request field":     declareModules[noted, cents, cents],
	"add a reply field":       declareModules[cents, noted, cents],
	"add an event field":      declareModules[cents, cents, noted],
	"raise the schema":        declareModules[cents, cents, noted],
	"retype a request field":  declareModules[retyped, cents, cents],
	"retype a reply field":    declareModules[cents, retyped, cents],
	"retype an event field":   declareModules[cents, cents, retyped],
	"rename a request field":  declareModules[renamed, cents, cents],
	"rename a reply field":    declareModules[cents, renamed, cents],
	"rename an event field":   declareModules[cents, cents, renamed],
	"remove a request field":  declareModules[removed, cents, cents],
	"remove a reply field":    declareModules[cents, removed, cents],
	"remove an event field":   declareModules[cents, cents, removed],
	"convert a request field": declareModules[Made, cents, cents],
	"convert a reply field":   declareModules[cents, Made, cents],
	"convert an event field":  declareModules[cents, cents, Made],
	"fill both fields":        declareModules[both, both, both],
	"remove the old field":    declareModules[Made, Made, Made],
}

// Each of these types has a loan's ID, and then its price, unless a release has removed that.
type (
	cents = madeV1
	noted struct {
		Loan  string `json:"loan"`
		Cents int    `json:"cents"`
		Note  string `json:"note"`
	}
	retyped struct {
		Loan  string `json:"loan"`
		Cents string `json:"cents"`
	}
	renamed struct {
		Loan   string `json:"loan"`
		Amount int    `json:"amount"`
	}
	removed struct {
		Loan string `json:"loan"`
	}
)

type Made struct {
	Loan   string `json:"loan"`
	Amount int    `json:"amount"` // was cents
}

type madeV1 struct {
	Loan  string `json:"loan"`
	Cents int    `json:"cents"`
}

func (Made) ConvertFromV1(old madeV1) Made { return Made{Loan: old.Loan, Amount: old.Cents} }

// both is the form between madeV1 and Made, in a rename that takes two releases.
type both struct {
	Loan   string `json:"loan"`
	Amount int    `json:"amount"`
	Cents  int    `json:"cents,omitempty"`
}

func (both) ConvertFromV1(old madeV1) both { return both{old.Loan, old.Cents, old.Cents} }

// Price is what every loan costs.
const Price = 300

func valueOf[T any](loan string, price int) (value T) {
	v := reflect.ValueOf(&value).Elem()
	for i := range v.NumField() {
		if field := v.Field(i); field.CanInt() {
			field.SetInt(int64(price))
		} else {
			field.SetString([]string{loan, strconv.Itoa(price), "a note"}[i])
		}
	}
	return value
}

func fieldsOf(value any) (loan string, price int) {
	v := reflect.ValueOf(value)
	if price = Price; v.NumField() > 1 {
		price, _ = strconv.Atoi(fmt.Sprint(v.Field(1)))
	}
	return v.Field(0).String(), price
}

func migrationsOf(texts ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for i, text := range slices.DeleteFunc(texts, func(text string) bool { return text == "" }) {
		files[fmt.Sprintf("%05d_step.sql", i+1)] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text + "\n")}
	}
	return files
}

// loanClient is the client of module loan.
type loanClient struct {
	make     func(ctx context.Context, loan string) (price int, err error)
	giveBack func(context.Context, removed) (wasOut bool, err error)
}

func declareModules[Request, Reply, Event any](change string) []modules.Module {
	key := func(e Event) string {
		loan, _ := fieldsOf(e)
		return map[string]string{"change the key": "loan/"}[change] + loan
	}
	wasMade := contract.Topic[Event]{Name: "loan.made", Schema: 1, Key: key}
	isOverdue := contract.Topic[Event]{Name: "loan.overdue", Schema: 1, Key: key}
	isBilled := contract.Topic[Event]{Name: "loan.billed", Schema: 1, Key: key}
	gateway := []contract.Caller{contract.Gateway}
	makeLoan := contract.Method[Request, Reply]{Name: "loan.make", Callers: gateway}
	giveBack := contract.Method[removed, bool]{Name: "loan.give_back", Callers: gateway}
	makeV1, c := makeLoan, contract.Contract{Module: "loan", Major: 1}
	switch change {
	case "raise the schema":
		wasMade.Schema = 2
	case "rename a topic":
		wasMade.Name = "loan.granted"
	case "rename a method":
		makeLoan.Name = "loan.grant"
	case "raise the major":
		c.Major = 2
	case "raise the major with Former":
		makeLoan.Name, c.Major = "loan.make_v2", 2
		c.Former = []contract.Contract{{Module: "loan", Major: 1, Methods: []contract.Described{makeV1, giveBack}}}
	}
	c.Methods, c.Topics = []contract.Described{makeLoan, giveBack}, []contract.AnyTopic{wasMade, isOverdue}
	announce := func(ctx context.Context, outbox *events.Outbox, e Event) error {
		return outbox.Publish(ctx, wasMade.Fact(e))
	}
	if change == "add a timer" {
		c.Topics = append(c.Topics, isBilled)
		announce = func(ctx context.Context, outbox *events.Outbox, e Event) error {
			return outbox.PublishAt(ctx, time.Now(), isBilled.Fact(e))
		}
	}

	newHandlers := func(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store) []rpc.Handler {
		lend := func(ctx context.Context, r Request) (Reply, error) {
			loan, price := fieldsOf(r)
			reply, _, err := idempotency.Do(ctx, replies, "loan.make", contract.Once{Key: loan}, func(ctx context.Context) (Reply, error) {
				_, err := db.ExecContext(ctx, `INSERT INTO loans (id, tool) VALUES ($1, 'saw')`, loan)
				e := valueOf[Event](loan, price)
				return valueOf[Reply](loan, price), errors.Join(err, announce(ctx, outbox, e), outbox.PublishAt(ctx, time.Now().Add(time.Hour), isOverdue.Fact(e)))
			})
			return reply, err
		}
		handlers := []rpc.Handler{rpc.Handle(makeLoan, lend), rpc.Handle(giveBack, func(ctx context.Context, r removed) (wasOut bool, _ error) {
			return wasOut, storage.Transact(ctx, db, func(ctx context.Context) (err error) {
				wasOut, err = outbox.Cancel(ctx, isOverdue, key(valueOf[Event](r.Loan, 0)))
				return err
			})
		})}
		if c.Former != nil {
			handlers = append(handlers, rpc.Handle(makeV1, lend))
		}
		return handlers
	}
	newClient := func(l rpc.Link) loanClient {
		call := rpc.Bind(l, makeLoan)
		return loanClient{giveBack: rpc.Bind(l, giveBack), make: func(ctx context.Context, loan string) (int, error) {
			reply, err := call(ctx, valueOf[Request](loan, Price))
			_, price := fieldsOf(reply)
			return price, err
		}}
	}
	addRoutes := func(a *web.API, client loanClient) {
		web.Bind(a, web.Route{Method: http.MethodPost, Path: "/loans", ID: "make", Access: web.Public}, func(ctx context.Context, r removed) (madeV1, error) {
			price, err := client.make(ctx, r.Loan)
			return madeV1{r.Loan, price}, err
		})
		web.Bind(a, web.Route{Method: http.MethodPost, Path: "/returns", ID: "return", Access: web.Public}, func(ctx context.Context, r removed) (count, error) {
			wasOut, err := client.giveBack(ctx, r)
			return count{map[bool]int{true: 1}[wasOut]}, err
		})
	}
	loan := modules.New(c, modules.Serve(newClient, newHandlers), modules.Routes(addRoutes),
		modules.Database(migrationsOf(`CREATE TABLE loans (id text PRIMARY KEY, tool text NOT NULL);`,
			map[string]string{"fail the second migration": `CREATE UNIQUE INDEX one_loan_per_tool ON loans (tool);`}[change])))
	return append(declareFees(change, wasMade, isBilled), gatewayfx.Module(), loan)
}

type count struct {
	N int `json:"n"`
}

const (
	createReceipts = `CREATE TABLE receipts (loan text NOT NULL, cents bigint NOT NULL);`
	createNotes    = `CREATE TABLE notes (id bigint PRIMARY KEY, note text);`
)

// markedRename is the migration that docs/change.md shows.
const markedRename = `
-- +holon breaks older releases
ALTER TABLE notes RENAME COLUMN note TO remark;
`

func chargeFor[Event any](ctx context.Context, e Event, db *sql.DB) error {
	dir := os.Getenv("LIBRARY_DIR")
	if _, err := os.Stat(filepath.Join(dir, "hold")); err == nil {
		return status.New(status.Unavailable, "", "the till is closed")
	}
	loan, price := fieldsOf(e)
	return storage.Transact(ctx, db, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, `INSERT INTO receipts (loan, cents) VALUES ($1, $2)`, loan, price)
		return errors.Join(err, storage.AfterCommit(ctx, func() {
			f, err := os.OpenFile(filepath.Join(dir, "charges"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
			if _, writeErr := fmt.Fprintln(f, loan, price); errors.Join(err, writeErr, f.Close()) != nil {
				panic("cannot record a charge")
			}
		}))
	})
}

// chargeCents is not generic, so holon recognizes it under another subscriber.
func chargeCents(ctx context.Context, e cents, db *sql.DB) error { return chargeFor(ctx, e, db) }

// declareFees returns the module that charges for loans, and the one that has its receipts. They are the same unless a release has cut them.
func declareFees[Event any](change string, wasMade, isBilled contract.Topic[Event]) []modules.Module {
	var charge any = chargeFor[Event]
	if reflect.TypeFor[Event]() == reflect.TypeFor[cents]() {
		charge = chargeCents
	}
	// declare returns a module with a route that counts its receipts.
	declare := func(name string, migrations fstest.MapFS, parts ...any) modules.Module {
		countReceipts := contract.Method[struct{}, count]{Name: name + ".count", Callers: []contract.Caller{contract.Gateway}}
		type client func(context.Context, struct{}) (count, error)
		return modules.New(contract.Contract{Module: name, Major: 1, Methods: []contract.Described{countReceipts}}, modules.Database(migrations),
			modules.Serve(func(l rpc.Link) client { return rpc.Bind(l, countReceipts) }, func(db *sql.DB) []rpc.Handler {
				return []rpc.Handler{rpc.Handle(countReceipts, func(ctx context.Context, _ struct{}) (c count, _ error) {
					return c, db.QueryRowContext(ctx, `SELECT count(*) FROM receipts`).Scan(&c.N)
				})}
			}),
			modules.Routes(func(a *web.API, c client) {
				web.Bind(a, web.Route{Method: http.MethodGet, Path: "/" + name + "/receipts", ID: "count-" + name, Access: web.Public}, c)
			}),
		).With(parts...)
	}
	nightly := func(name string) any {
		return modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: name, Cron: "@every 24h", Run: func(context.Context) error { return nil }}}
		})
	}
	tables := migrationsOf(createReceipts, createNotes, map[string]string{
		"add a column":              `ALTER TABLE receipts ADD COLUMN note text;`,
		"mark a migration":          markedRename,
		"fail the second migration": markedRename,
		"forget the mark":           `ALTER TABLE notes RENAME COLUMN note TO remark;`,
		"drop an unused column":     "-- +holon keeps older releases\nALTER TABLE notes DROP COLUMN note;",
		"cut a module":              `DROP TABLE receipts;`,
		"mark only one of two":      "-- +holon keeps older releases\nALTER TABLE notes DROP COLUMN note;",
		"retype a column":           `DROP TABLE notes; CREATE TABLE notes (id bigint PRIMARY KEY, note bigint);`,
	}[change], map[string]string{"mark only one of two": `ALTER TABLE receipts DROP COLUMN cents;`}[change])
	fee, receipts := declare("fee", tables, nightly("fee.nightly")), migrationsOf(createReceipts)
	if change == "cut a module" { // its trigger would double the rows that it takes
		receipts = migrationsOf(createReceipts, "-- +goose StatementBegin\nCREATE TRIGGER mend AFTER INSERT ON receipts WHEN NEW.loan = 'loan-1' "+
			"BEGIN INSERT INTO receipts VALUES ('again', 0); END;\n-- +goose StatementEnd")
		for name, file := range migrationsOf(createReceipts, "-- +goose StatementBegin\nCREATE FUNCTION mend() RETURNS trigger LANGUAGE plpgsql AS $$ "+
			"BEGIN INSERT INTO receipts VALUES ('again', 0); RETURN NULL; END $$;\n-- +goose StatementEnd\n"+
			"CREATE TRIGGER mend AFTER INSERT ON receipts FOR EACH ROW WHEN (NEW.loan = 'loan-1') EXECUTE FUNCTION mend();") {
			receipts["postgres/"+name] = file
		}
	}
	other := declare("till", migrationsOf(createReceipts)) // it takes part only in a few changes
	switch change {
	case "remove a subscriber":
	case "add a timer":
		fee = fee.With(modules.On(wasMade, charge), modules.On(isBilled, charge))
	case "turn On into Job":
		fee = fee.With(modules.Job(wasMade, charge))
	case "replace On by another Job":
		fee = fee.With(modules.Job(wasMade, chargeFor[Event]))
	case "take a handler within its module":
		fee = fee.With(modules.Job(wasMade, chargeFor[Event]), modules.TakeHandler("fee.events", wasMade))
	case "rename a subscriber":
		fee = fee.With(modules.Subscribe(contract.Subscriber{Name: "fee.charges"}, modules.On(wasMade, charge)))
	case "rename a schedule":
		fee = declare("fee", tables, nightly("fee.daily"), modules.On(wasMade, charge))
	case "move a handler silently":
		other = other.With(modules.On(wasMade, charge))
	case "move a handler":
		other = other.With(
			modules.On(wasMade, charge), modules.TakeHandler("fee.events", wasMade),
		)
	case "rename a module silently":
		fee = declare("billing", tables, nightly("billing.nightly"), modules.On(wasMade, charge))
	case "rename a module":
		fee = declare("billing", tables, nightly("billing.nightly"), modules.On(wasMade, charge),
			modules.RenamedFrom("fee"),
		)
	case "cut a module":
		return []modules.Module{fee, other, declare("receipt", receipts, modules.On(wasMade, charge), modules.TakeHandler("fee.events", wasMade),
			modules.TakeTables("fee", "receipts"),
		)}
	case "merge two modules":
		return []modules.Module{declare("till", migrationsOf(createReceipts, createNotes), modules.On(wasMade, charge),
			modules.TakeHandler("fee.events", wasMade), modules.TakeTables("fee", "receipts", "notes"))}
	default:
		fee = fee.With(modules.On(wasMade, charge))
	}
	return []modules.Module{fee, other}
}
