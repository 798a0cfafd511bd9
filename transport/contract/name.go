package contract

import "strings"

// modulePrefix returns the module in the name of a method, a topic or a subscriber, which is the part before the dot.
func modulePrefix(name string) string {
	module, _, _ := strings.Cut(name, ".")
	return module
}
