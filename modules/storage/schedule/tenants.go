package schedule

import (
	"context"
	"errors"
	"fmt"

	"holon/modules/runtime/work/pertenant"
	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
)

// ForEachTenant returns a value for [Schedule.Run] that gives each tenant its own job. v is the value of modules.Tenant. The function list
// returns the tenants, and its statements see the rows of all. Assign the result to the field as it is: it cannot be called.
//
// Each job calls run with the tenant in its context. The jobs of different tenants run at the same time, and have no time limit. Like any
// job, one that fails is retried and then parked, and one that is interrupted starts again.
func ForEachTenant[T any](v contract.ContextValue[T], list func(context.Context) ([]T, error), run func(context.Context) error) func(context.Context) error {
	work := &pertenant.Work{Tenant: tenancy.Name(v.Name), Run: run}
	work.List = func(ctx context.Context) ([]tenancy.Tenant, error) {
		values, err := list(v.All(ctx))
		if err != nil {
			return nil, fmt.Errorf("list the tenants: %w", err)
		}
		return tenantsWithValues(ctx, v, values)
	}
	return work.AsRun()
}

// tenantsWithValues returns the valid tenants, and an error for each other.
func tenantsWithValues[T any](ctx context.Context, v contract.ContextValue[T], values []T) (tenants []tenancy.Tenant, _ error) {
	var errs []error
	for _, value := range values {
		withValue, err := v.With(ctx, value)
		switch tenant := tenancy.Name(v.Name).Of(withValue); {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s %v: %w", v.Name, value, err))
		case tenant.ID == "":
			errs = append(errs, fmt.Errorf("%s %q is empty, too long or not on one line: leave it out of the list", v.Name, fmt.Sprint(value)))
		default:
			tenants = append(tenants, tenant)
		}
	}
	return tenants, errors.Join(errs...)
}
