// Package failedcall remembers which method has returned an error to an event's handler. The name is kept outside the error, so the
// error's type, text and equality stay the same, and no client can see the name.
package failedcall

import (
	"runtime"
	"sync"
	"weak"

	"holon/transport/status"
)

// methods maps a weak pointer to an error to the name of its method.
var methods sync.Map

// Record notes that a call of method has returned e, until e is garbage collected.
func Record(e *status.Error, method string) {
	key := any(weak.Make(e))
	methods.Store(key, method)
	runtime.AddCleanup(e, methods.Delete, key)
}

// MethodOf returns the method whose call has returned err or the *status.Error that err wraps. It returns "" if none was recorded.
func MethodOf(err error) string {
	recorded, _ := methods.Load(weak.Make(status.From(err)))
	method, _ := recorded.(string)
	return method
}
