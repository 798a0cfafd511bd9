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
		"units, and lists are paginated. Any route may respond with 414 or 431 if the URL or the headers are too large, with 429 if the " +
		"client is over its rate limit, and with 500, without details, if the server fails.",
}
