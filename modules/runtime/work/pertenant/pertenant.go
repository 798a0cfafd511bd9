// Package pertenant carries the arguments of schedule.ForEachTenant to the scheduler, inside a function that fits Schedule.Run. It runs
// nothing itself.
package pertenant

import (
	"context"
	"errors"
	"reflect"

	"holon/transport/runtime/tenancy"
)

// Work is what a schedule does for each tenant.
type Work struct {
	// Tenant is the name of the context value that the author has passed.
	Tenant tenancy.Name
	// List returns the tenants. If some of them are invalid, it returns the others together with an error.
	List func(context.Context) ([]tenancy.Tenant, error)
	Run  func(context.Context) error
}

var errCalledDirectly = errors.New("the result of schedule.ForEachTenant cannot be called: assign it to Schedule.Run, " +
	"and put any other code into its two functions or into another schedule")

// AsRun returns a function from which [Of] gets w back. The function fails if anything else calls it.
func (w *Work) AsRun() func(context.Context) error { return w.reveal }

// Of returns the Work of a function from [Work.AsRun], and nil for any other function, which it does not call.
func Of(run func(context.Context) error) (w *Work) {
	// All method values of one method have the same code.
	if reflect.ValueOf(run).Pointer() == reflect.ValueOf(new(Work).AsRun()).Pointer() {
		_ = run(context.WithValue(context.Background(), resultKey{}, &w)) // cannot fail with that value
	}
	return w
}

type resultKey struct{}

func (w *Work) reveal(ctx context.Context) error {
	result, ok := ctx.Value(resultKey{}).(**Work)
	if !ok {
		return errCalledDirectly
	}
	*result = w
	return nil
}
