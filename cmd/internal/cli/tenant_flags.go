package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/spf13/cobra"

	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
)

// tenantFlags are the flags that set the tenant in the context of a program's own command.
type tenantFlags struct {
	value contract.ContextValueInfo
	// id is nil unless the user has given --tenant.
	id     *string
	isAll  bool
	isNone bool
}

// addTo adds the flags to c. It adds none if the program has no tenants, or if the command defines --tenant or --all-tenants itself.
func (f *tenantFlags) addTo(c *cobra.Command) {
	if f.value.Name == "" || c.Flags().Lookup("tenant") != nil || c.Flags().Lookup("all-tenants") != nil {
		return
	}
	c.Flags().Func("tenant", "work for the tenant with this `ID`", func(id string) error {
		f.id = &id
		return nil
	})
	c.Flags().BoolVar(&f.isAll, "all-tenants", false, "see the rows of all tenants; events and keys still need a tenant")
	c.MarkFlagsMutuallyExclusive("tenant", "all-tenants")
	if c.Flags().Lookup("no-tenant") == nil {
		c.Flags().BoolVar(&f.isNone, "no-tenant", false, "use the events and keys that belong to no tenant")
		c.MarkFlagsMutuallyExclusive("tenant", "all-tenants", "no-tenant")
	}
}

// apply returns a context with the tenant that the flags name, or ctx if they name none.
func (f *tenantFlags) apply(ctx context.Context) (context.Context, error) {
	untyped := contract.ContextValue[json.RawMessage]{Name: f.value.Name}
	if f.isAll {
		return untyped.All(ctx), nil
	}
	if f.isNone {
		return untyped.None(ctx), nil
	}
	if f.id == nil {
		return ctx, nil
	}
	withTenant, err := untyped.With(ctx, encodeTenant(*f.id, f.value.Type))
	if err != nil || tenancy.Name(f.value.Name).Of(withTenant).IsMissing() {
		return ctx, fmt.Errorf("--tenant takes the ID of a tenant, which has the type %s, not %.200q", f.value.Type, *f.id)
	}
	return withTenant, nil
}

// encodeTenant returns the JSON of the value of type t that an ID stands for, or nil if there is none. It encodes the decoded value, so that
// other spellings, such as a UUID in upper case, name the same tenant.
func encodeTenant(id string, t reflect.Type) json.RawMessage {
	quoted, _ := json.Marshal(id) // encoding a string cannot fail
	value := reflect.New(t).Interface()
	isString := json.Unmarshal(quoted, value) == nil
	if !isString && (id == "null" || json.Unmarshal([]byte(id), value) != nil) { // null would leave the zero value
		return nil
	}
	encoded, _ := json.Marshal(value) // nil after an error
	return encoded
}
