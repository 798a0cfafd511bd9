package systemtest

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strconv"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/modules/broker/kafka"
	"holon/modules/broker/rabbitmq"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/web"
)

// standardModules returns the modules that the tests run. The list repeats that of cmd/holon, so that a fork can add a module there without
// changing these tests.
func standardModules() []modules.Module {
	return []modules.Module{
		gatewayfx.With(apiInfo),
		orderfx.Module(),
		registryfx.Module(),
		userfx.Module(),
	}
}

// brokers returns the kinds of brokers that come with holon.
func brokers() []broker.Kind {
	return []broker.Kind{eventbridge.Kind(), kafka.Kind(), rabbitmq.Kind(), webhook.Kind()}
}

// apiInfo has the license and description of the OpenAPI document.
var apiInfo = gatewayfx.Options{
	License: "Apache-2.0",
	Description: "Errors are RFC 9457 problems; switch on their `code`. Times are RFC 3339 in UTC, money is in minor " +
		"units, and lists are paginated. Any route may respond with 414 or 431 if the URL or the headers are too large, with 429 if the " +
		"client is over its rate limit, and with 500, without details, if the server fails.",
}

// exportURLVariable names the service to which the module export sends orders.
const exportURLVariable = "EXPORT_URL"

var exportJobs = contract.Subscriber{Name: "export.orders", Topics: []contract.AnyTopic{order.WasCreated}, Concurrency: 2}

// programWithExport is a team's program, with a module that sends each order to a slow service.
func programWithExport() program.Program {
	send := func(ctx context.Context, o order.Order) error {
		host, err := os.Hostname()
		if err != nil {
			return err
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPut, os.Getenv(exportURLVariable)+"/"+host+"/"+o.ID, nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	return program.Program{Name: "shop", Modules: kernel.OpenAll(append(standardModules(), modules.New(contract.Contract{Module: "export"},
		modules.About("sends orders elsewhere"),
		modules.Database(nil),
		modules.Subscribe(exportJobs, modules.Job(order.WasCreated, send), modules.On(order.WasCreated, func(context.Context, order.Order) error { return nil }))))...)}
}

// nestedRequest has the kinds of values in which one body can have many errors.
type nestedRequest struct {
	Items []struct{ A, B, C, D, E int } `json:"items,omitempty" maxItems:"100"`
	Lists map[string][]int              `json:"lists,omitempty"`
	Tree  *nestedTree                   `json:"tree,omitempty"`
	Tags  []string                      `json:"tags,omitempty" uniqueItems:"true"`
}

type nestedTree struct {
	Name  string      `json:"name"`
	Child *nestedTree `json:"child,omitempty"`
}

// programWithNestedRequest is the tested program with the route POST /nested.
func programWithNestedRequest() program.Program {
	routes := modules.Routes(func(a *web.API) {
		web.Bind(a, web.Route{Method: http.MethodPost, Path: "/nested", ID: "nested", Access: web.Public},
			func(context.Context, nestedRequest) (bool, error) { return true, nil })
	})
	nested := modules.New(contract.Contract{Module: "nested", Major: 1}, modules.About("takes a nested request"), routes)
	return program.Program{Name: "holon", Modules: kernel.OpenAll(append(standardModules(), nested)...)}
}

// shopReleaseVariable selects a release of the program holon-changing, from 0.
const shopReleaseVariable = "SHOP_RELEASE"

// runChangingShop runs the tested program with one more handler in module order, which adds a row to the table tally for each order. Each
// release gives that handler another subscriber, and every other one delivers each event separately.
func runChangingShop() {
	release, _ := strconv.Atoi(os.Getenv(shopReleaseVariable))
	tally := contract.Subscriber{Name: fmt.Sprint("order.tally", release)}
	if release%2 == 1 {
		tally.Concurrency = 64 // its events are then delivered like those of a job
	}
	all := standardModules()
	all[1] = all[1].With(modules.Subscribe(tally, modules.On(order.WasCreated, tallyOrder)))
	runAs(program.Program{Name: "holon", Version: fmt.Sprint("0.1.", release), Modules: kernel.OpenAll(all...)})()
}

func tallyOrder(ctx context.Context, o order.Order, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS tally (id text)`)
	if err == nil {
		_, err = db.ExecContext(ctx, `INSERT INTO tally (id) VALUES ($1)`, o.ID)
	}
	return err
}
