package systemtest

import (
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/modules/broker/kafka"
	"holon/modules/broker/rabbitmq"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/user/userfx"
)

// four returns the modules that the tests run. The list repeats that of cmd/holon, so that a fork can add a module there without
// changing these tests.
func four() []modules.Module {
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

// apiInfo opens the OpenAPI document.
var apiInfo = gatewayfx.Options{
	License: "Apache-2.0",
	Description: "Errors are RFC 9457 problems; switch on their `code`. Times are RFC 3339 in UTC, money is in minor " +
		"units, lists come in pages. Any route may answer 414 or 431 to a request that is too large to look at, 429 to a client that is " +
		"over its rate limit, and 500, which is our fault and says no more.",
}
