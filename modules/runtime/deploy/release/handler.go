package release

import (
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// Handler is a function that an author has passed to modules.On or modules.Job.
type Handler struct {
	Topic, Subscriber string
	Function          any
}

// sharedName matches the names that the runtime gives to more than one function: those of closures, of generic functions, and of functions
// that package reflect has made.
var sharedName = regexp.MustCompile(`\.func\d+(\.|$)|\[|^reflect\.`)

// functionNames returns the names of a subscriber's functions for a topic, or "" unless each has a name of its own.
func functionNames(handlers []Handler, topic, subscriber string) string {
	var names []string
	for _, h := range handlers {
		function := reflect.ValueOf(h.Function)
		if h.Topic == topic && h.Subscriber == subscriber && function.Kind() == reflect.Func {
			name := runtime.FuncForPC(function.Pointer()).Name()
			names = append(names, strings.TrimSuffix(name, "-fm")) // the suffix marks a method that is bound to its receiver
		}
	}
	if slices.ContainsFunc(names, sharedName.MatchString) {
		return ""
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}
