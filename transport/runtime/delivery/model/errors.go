package model

import (
	"fmt"
	"runtime/debug"

	"holon/transport/status"
)

// RecoverPanic converts a panic into an error, which counts as a failed delivery attempt. It must be deferred directly.
func RecoverPanic(err *error) {
	if value := recover(); value != nil {
		*err = status.Wrap(fmt.Errorf("panic: %v\n%s", value, debug.Stack()))
	}
}

// IsUnavailable reports whether an error has the code Unavailable or StorageFull.
func IsUnavailable(err error) bool {
	c := status.CodeOf(err)
	return c == status.StorageFull || c == status.Unavailable
}
