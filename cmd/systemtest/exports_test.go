package systemtest

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"testing/fstest"

	"go.uber.org/fx"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/events"
)

// exportURLVariable names the service to which the module export sends orders.
const exportURLVariable = "EXPORT_URL"

var exportJobs = contract.Subscriber{Name: "export.orders", Topics: []contract.AnyTopic{order.WasCreated}, Concurrency: 2}

// withExport is a team's program, with a module that sends each order to a slow service.
func withExport() program.Program {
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
	return program.Program{Name: "shop", Modules: append(four(), modules.Module{
		Name: "export", About: "sends orders elsewhere", Subscribers: []contract.Subscriber{exportJobs},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fstest.MapFS{}, nil }),
			modules.Subscriptions(func() []events.Subscription {
				return []events.Subscription{events.Subscribe(exportJobs, events.OnPrepared(order.WasCreated, send, func(context.Context, order.Order) error { return nil }))}
			})),
	})}
}
