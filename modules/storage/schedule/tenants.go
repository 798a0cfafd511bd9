package schedule

import (
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
)

// ForEachTenant returns a function for [Schedule.Run] that calls run once for each tenant, with the tenant in its context. v is the value of
// modules.Tenant. The function list returns the tenants, and its statements see the rows of all.
//
// An error for one tenant does not stop the others. After an interruption, all tenants run again.
func ForEachTenant[T any](v contract.ContextValue[T], list func(context.Context) ([]T, error), run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		tenants, err := list(v.All(ctx))
		if err != nil {
			return fmt.Errorf("list the tenants: %w", err)
		}
		var errs []error
		for _, tenant := range tenants {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			asTenant, err := v.With(ctx, tenant)
			if err == nil {
				err = run(asTenant)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s %v: %w", v.Name, tenant, err))
			}
		}
		return errors.Join(errs...)
	}
}
