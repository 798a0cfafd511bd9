package rowsecurity

import (
	"database/sql/driver"
	"fmt"
	"strings"
	"sync"

	"modernc.org/sqlite"

	"holon/modules/runtime/db/tenanttables"
	"holon/transport/runtime/tenancy"
)

// The SQL functions of this package.
const (
	// tenantFunction yields the ID of the statement's tenant, or NULL. It never fails, because SQLite may call it as it plans a trigger.
	tenantFunction = "holon_tenant"
	// allFunction reports whether the statement is for all tenants.
	allFunction = "holon_is_for_all"
	// refuseFunction takes the name of a table, and fails unless the statement is for all tenants.
	refuseFunction = "holon_refuse"
)

// caller is what the functions know about the statement that runs on one connection.
type caller struct {
	name   tenancy.Name
	tenant tenancy.Tenant
	// failure is the error of a function, of which SQLite keeps only the text.
	failure error
}

// callers has the *caller of each connection that an Enforcer has opened, by its threadOf.
var callers sync.Map

// RegisterFunctions adds the SQL functions of this package to all SQLite connections that are opened later. Any other connection than an
// Enforcer's has no tenant.
var RegisterFunctions = sync.OnceFunc(func() {
	register(tenantFunction, 0, true, func(c *caller, _ []driver.Value) (driver.Value, error) { return c.id(), nil })
	register(tenanttables.SettingFunction, -1, true, (*caller).setting)
	register(allFunction, 0, true, func(c *caller, _ []driver.Value) (driver.Value, error) { return c.tenant.IsAll, nil })
	register(refuseFunction, 1, false, (*caller).refuse)
})

// register adds a function. SQLite calls a constant one once for each run of a statement, and can look its result up in an index.
func register(name string, arguments int, isConstant bool, f func(*caller, []driver.Value) (driver.Value, error)) {
	call := func(ctx *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		c, found := callers.Load(threadOf(ctx))
		if !found {
			c = &caller{}
		}
		return f(c.(*caller), args)
	}
	// A program may have its own current_setting. No filter depends on that one.
	_ = sqlite.RegisterFunction(name, &sqlite.FunctionImpl{NArgs: int32(arguments), Deterministic: isConstant, Scalar: call})
}

func (c *caller) id() driver.Value {
	if c.tenant.ID == "" {
		return nil
	}
	return c.tenant.ID
}

// setting is PostgreSQL's current_setting, as far as it reads the tenant.
func (c *caller) setting(args []driver.Value) (driver.Value, error) {
	if len(args) == 0 || c.name == "" || !strings.EqualFold(fmt.Sprint(args[0]), tenanttables.SettingOf(c.name)) {
		return nil, fmt.Errorf("on SQLite, %s can only read the tenant of a module", tenanttables.SettingFunction)
	}
	return c.id(), nil
}

func (c *caller) refuse(args []driver.Value) (driver.Value, error) {
	switch {
	case c.tenant.IsAll:
		return true, nil
	case c.tenant.ID == "":
		c.failure = missingTenant(c.name, fmt.Sprint(args[0]))
	default:
		c.failure = fmt.Errorf("the row violates the row-level security policy of the table %v: a tenant can write only its own rows", args[0])
	}
	return nil, c.failure
}
