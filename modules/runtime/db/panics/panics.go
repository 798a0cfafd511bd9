// Package panics marks the errors that stand for a recovered panic, so that a flow can tell a bug from a failure. It recovers nothing itself.
package panics

import "errors"

// Err is wrapped by such an error.
var Err = errors.New("panic")
