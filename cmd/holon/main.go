// Command holon is the program of the modules that come with this repository.
package main

import (
	"os"

	"holon/cmd"
)

// version is that of the release; the Makefile sets it at link time.
var version string

func main() {
	os.Exit(cmd.Program{Name: "holon", Version: version, Modules: all(), Brokers: brokers()}.Main())
}
