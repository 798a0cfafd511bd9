// Command holon is the program made of this repository's modules: gateway, order, registry and user.
package main

import (
	"os"

	"holon/cmd"
)

// version is the release's version. The Makefile sets it at link time.
var version string

func main() {
	os.Exit(cmd.Program{Name: "holon", Version: version, Modules: all(), Brokers: brokers()}.Main())
}
