// Command teamprogram is a help desk with as many modules as a team's program has. The variable MODULES says how many: 4, 10 or 30.
//
// POST /MODULE/ calls the modules that MODULE needs, except user, and publishes its event. The query may have the event's key.
// While the file in the variable FAULT_FILE exists, the events of notification are parked, the jobs of search fail, and so does the step
// of the flow that POST /escalation/ starts.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/fx"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// design describes a module. calls and subscribes are names of modules, with spaces between them.
type design struct {
	name, calls, subscribes string
	hasRoutes               bool
}

// designs has the modules besides gateway and user. A smaller program has the first of them.
var designs = []design{
	{"ticket", "user attachment team", "escalation", true},
	{"attachment", "user", "", true},

	{"comment", "ticket user attachment", "", true},
	{"team", "user", "", false},
	{"escalation", "ticket team", "ticket", true},
	{"notification", "user template", "ticket comment invoice", false},
	{"search", "", "ticket article", true},
	{"report", "ticket team", "", true},

	{"organization", "user", "", true},
	{"subscription", "organization pricing", "payment", true},
	{"invoice", "subscription tax document", "", true},
	{"payment", "invoice ledger", "", true},
	{"pricing", "", "", false},
	{"tax", "", "", false},
	{"ledger", "", "", false},
	{"document", "template", "", false},
	{"template", "translation", "", false},
	{"translation", "", "", false},
	{"article", "user attachment", "", true},
	{"chat", "ticket presence", "", true},
	{"presence", "user", "", false},
	{"mailbox", "ticket spamfilter", "", false},
	{"spamfilter", "", "", false},
	{"survey", "user", "ticket", true},
	{"audit", "", "organization payment", true},
	{"webhook", "organization", "ticket", true},
	{"analytics", "report", "survey", true},
	{"onboarding", "organization subscription team", "", true},
}

type message struct {
	Key string `json:"key"`
}

// retryAfterAnHour keeps failed work failing until a test retries it.
var retryAfterAnHour = []time.Duration{time.Hour}

var escalate = steps.Flow[message]{Name: "escalation.watch", Key: keyOf, Deadline: 24 * time.Hour, Retry: retryAfterAnHour}

func keyOf(m message) string { return m.Key }

func topicOf(module string) contract.Topic[message] {
	return contract.Topic[message]{Name: module + ".changed", Schema: 1, Key: keyOf}
}

func main() {
	count, err := strconv.Atoi(os.Getenv("MODULES"))
	if err != nil {
		panic(err)
	}
	designs = designs[:count-2]
	all := []modules.Module{gatewayfx.Module(), userfx.Module()}
	for i, d := range designs {
		all = append(all, d.module(i))
	}
	os.Exit(cmd.Program{Name: "desk", Modules: all}.Main())
}

// included returns those of the names that the program has.
func included(names string) []string {
	return slices.DeleteFunc(strings.Fields(names), func(name string) bool {
		return name != "user" && !slices.ContainsFunc(designs, func(d design) bool { return d.name == name })
	})
}

func methodOf(module string) contract.Method[message, message] {
	callers := []contract.Caller{contract.Gateway}
	for _, d := range designs {
		if slices.Contains(strings.Fields(d.calls), module) {
			callers = append(callers, contract.Caller(d.name))
		}
	}
	return contract.Method[message, message]{Name: module + ".get", Callers: callers}
}

// newClientConstructor returns a constructor of a client that does nothing. Each module needs a client of its own type, so the type is an
// array whose length is the module's index.
func newClientConstructor(index int) any {
	client := reflect.ArrayOf(index, reflect.TypeFor[byte]())
	signature := reflect.FuncOf([]reflect.Type{reflect.TypeFor[rpc.Link]()}, []reflect.Type{client}, false)
	return reflect.MakeFunc(signature, func([]reflect.Value) []reflect.Value { return []reflect.Value{reflect.Zero(client)} }).Interface()
}

func (d design) module(index int) modules.Module {
	c := contract.Contract{Module: d.name, Major: 1, Methods: []contract.Described{methodOf(d.name)}, Topics: []contract.AnyTopic{topicOf(d.name)}}
	m := modules.New(c, modules.Database(nil), modules.Serve(newClientConstructor(index), d.methods), modules.Needs(included(d.calls)...))
	if d.hasRoutes {
		m = m.With(modules.Handler(modules.HTTP{Prefix: "/" + d.name + "/", Access: web.Public, Handler: d.newHandler}))
	}
	var jobs []modules.Option
	for _, publisher := range included(d.subscribes) {
		jobs = append(jobs, modules.Job(topicOf(publisher), d.runJob))
	}
	if len(jobs) > 0 {
		m = m.With(modules.Subscribe(contract.Subscriber{Name: d.name + ".jobs", Retry: retryAfterAnHour}, jobs...))
	}
	if d.name == "escalation" {
		m = m.With(modules.Flow(escalate, func(r *steps.Run, _ message) error {
			return steps.Exec(r, "page", func(context.Context, contract.Once, struct{}) error { return fault() }, struct{}{})
		}))
	}
	return m
}

func (d design) methods(link rpc.Link) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(methodOf(d.name), func(ctx context.Context, m message) (message, error) {
		return m, d.callOthers(ctx, link, m)
	})}
}

func (d design) callOthers(ctx context.Context, link rpc.Link, m message) error {
	for _, name := range included(d.calls) {
		if name == "user" {
			continue
		}
		if _, err := rpc.Bind(link, methodOf(name))(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// handlerParams has the store of flows only in the module escalation.
type handlerParams struct {
	fx.In

	Link   rpc.Link
	DB     *sql.DB
	Outbox *events.Outbox
	Flows  *steps.Store `optional:"true"`
}

func (d design) newHandler(p handlerParams) http.Handler {
	serve := func(ctx context.Context, m message) error {
		if err := d.callOthers(ctx, p.Link, m); err != nil {
			return err
		}
		return storage.Transact(ctx, p.DB, func(ctx context.Context) error {
			if d.name == "escalation" {
				if _, err := escalate.Start(ctx, p.Flows, m); err != nil {
					return err
				}
			}
			return p.Outbox.Publish(ctx, topicOf(d.name).Fact(m))
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := serve(r.Context(), message{Key: cmp.Or(r.URL.Query().Get("key"), rand.Text())}); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write([]byte("{}")) // the client may have gone
	})
}

func (d design) runJob(context.Context, message) error {
	err := fault()
	switch {
	case err != nil && d.name == "notification":
		return events.Permanent(err)
	case d.name == "search":
		return err
	default:
		return nil
	}
}

// fault returns an error while the fault file exists.
func fault() error {
	if _, err := os.Stat(os.Getenv("FAULT_FILE")); err == nil {
		return errors.New("the provider has refused the request")
	}
	return nil
}
