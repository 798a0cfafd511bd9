// Package failedcall remembers which method has returned an error to a job. The name is kept outside the error, so the error's type, text
// and equality stay the same, and no client can see the name.
package failedcall

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
)

type (
	contextKey struct{}
	failure    struct{ method, text string }
)

// Track returns a context that remembers its last failed call. explain puts that call's method before err, if err has the call's error.
func Track(ctx context.Context) (_ context.Context, explain func(err error) error) {
	last := new(atomic.Pointer[failure])
	return context.WithValue(ctx, contextKey{}, last), func(err error) error {
		if f := last.Load(); f != nil && strings.Contains(err.Error(), f.text) { // by text, because events.Permanent does not wrap
			return fmt.Errorf("call of %s: %w", f.method, err)
		}
		return err
	}
}

// Record notes that a call of method has returned err. It does nothing unless ctx comes from Track.
func Record(ctx context.Context, method string, err error) {
	if last, ok := ctx.Value(contextKey{}).(*atomic.Pointer[failure]); ok {
		last.Store(&failure{method, err.Error()})
	}
}
