package main

import "holon/modules/gateway/gatewayfx"

// apiInfo opens the OpenAPI document.
var apiInfo = gatewayfx.Options{
	License: "Apache-2.0",
	Description: "Errors are RFC 9457 problems; switch on their `code`. Times are RFC 3339 in UTC, money is in minor " +
		"units, lists come in pages. Any route may answer 414 or 431 to a request that is too large to look at, 429 to a client that is " +
		"over its rate limit, and 500, which is our fault and says no more.",
}
