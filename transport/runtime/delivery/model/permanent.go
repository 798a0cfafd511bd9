package model

import (
	"errors"
	"runtime"
	"sync"
	"weak"
)

// permanentCauses has the cause of each living result of NewPermanentError, by its weak pointer. A field would be simpler, but the tests of
// released programs rely on two such errors with one text being deeply equal.
var permanentCauses sync.Map

// NewPermanentError returns an error with the text of cause that parks a delivery. It does not wrap cause, whose status code must have no
// effect.
func NewPermanentError(cause error) *RefusedError {
	err := NewRefusedError(VerdictPermanent, cause.Error())
	var key any = weak.Make(err)
	permanentCauses.Store(key, cause)
	runtime.AddCleanup(err, permanentCauses.Delete, key)
	return err
}

// PermanentCauseOf returns the argument of NewPermanentError if err wraps its result, and otherwise nil.
func PermanentCauseOf(err error) error {
	refused, _ := errors.AsType[*RefusedError](err)
	found, _ := permanentCauses.Load(weak.Make(refused))
	runtime.KeepAlive(refused)
	cause, _ := found.(error)
	return cause
}
