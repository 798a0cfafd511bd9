package main

import "holon/modules/gateway/gatewayfx"

// apiInfo holds the license and the introduction of the OpenAPI document.
var apiInfo = gatewayfx.Options{
	License: "Apache-2.0",
	Description: "Errors are RFC 9457 problems; switch on their `code`. Times are RFC 3339 in UTC, money is in minor " +
		"units, and lists are paginated. Any route may respond with 414 or 431 if the URL or the headers are too large, with 429 if the " +
		"client is over its rate limit, and with 500, without details, if the server fails.",
}
