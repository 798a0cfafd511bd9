// Command holon is the program of the modules that come with this repository.
package main

import (
	"os"

	"holon/cmd"
	"holon/modules/gateway/gatewayfx"
)

// version is that of the release; the Makefile sets it at link time.
var version string

// apiInfo opens the OpenAPI document.
var apiInfo = gatewayfx.Options{
	License: "Apache-2.0",
	Description: "Errors are RFC 9457 problems; switch on their `code`. Times are RFC 3339 in UTC, money is in minor " +
		"units, lists come in pages. Any route may answer 414 or 431 to a request that is too large to look at, 429 to a client that is " +
		"over its rate limit, and 500, which is our fault and says no more.",
}

func main() { os.Exit(cmd.Program{Name: "holon", Version: version, Modules: all()}.Main()) }
