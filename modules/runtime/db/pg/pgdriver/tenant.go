package pgdriver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
	"holon/transport/runtime/tenancy"
)

// Tenancy makes a module's statements run as the tenant of their contexts. Three settings do that, each until the transaction ends:
//
//	the context has   role            app.NAME   row_security
//	one tenant        Roles.Tenants   its ID     on
//	no tenant         Roles.Tenants   empty      off, so a statement fails if a policy applies to it
//	all tenants       Roles.Node      empty      off, so a statement fails if FORCE would hide rows
//
// The settings precede the first statement of every round trip, and again each statement that might not have them. So they cost no round
// trip, and nothing depends on what an earlier one has achieved. holon's own statements work under either role.
type Tenancy struct {
	Name tenancy.Name
	// roles is nil until the tenants' role has its rights.
	roles atomic.Pointer[Roles]
}

// Roles are values for the setting role. Node is that of a new connection, which is usually "none".
type Roles struct{ Tenants, Node string }

// ApplyTo must be called before db is used. db must come from [Pool.Open].
func (t *Tenancy) ApplyTo(db *sql.DB) { db.Driver().(*connector).sessionConfig.tenancy = t }

// Activate names the role to which policies apply. Earlier statements run as the node's role. reading is the pool for the module's reads,
// which must not be in use yet.
func (t *Tenancy) Activate(roles Roles, reading *sql.DB) {
	reading.Driver().(*connector).sessionConfig.roles = roles
	t.roles.Store(&roles)
}

// TenantsRole returns the role to which policies apply. t must be active.
func (t *Tenancy) TenantsRole() string { return t.roles.Load().Tenants }

// identityOf returns the zero value if t is not active yet.
func (t *Tenancy) identityOf(ctx context.Context) identity {
	if t.roles.Load() == nil {
		return identity{}
	}
	return identity{name: t.Name, roles: *t.roles.Load(), tenant: t.Name.Of(ctx)}
}

// identity says as whom a statement runs. The zero value leaves the transaction's settings as they are.
type identity struct {
	name   tenancy.Name
	roles  Roles
	tenant tenancy.Tenant
	// beginsWithRole is true for a statement that is a transaction by itself, in a session whose Settings have the role.
	beginsWithRole bool
	// isMixed is true for the COMMIT of a transaction that has written for several tenants. Its tenant is missing.
	isMixed bool
}

func (id identity) isSet() bool { return id.name != "" }

// forStatement returns the zero value for a command that reads no rows, and must also work in a failed transaction.
func (id identity) forStatement(text string) identity {
	if id.isSet() && sqlscan.IsOneOf(sqlscan.FirstToken(text), "SAVEPOINT", "RELEASE", "ROLLBACK", "COMMIT") && !hasSeveralStatements(text) {
		return identity{}
	}
	return id
}

var (
	setIdentity = newInternalStatement(`SELECT WHERE (set_config('role', $1, true) || set_config($2, $3, true) || set_config('row_security', $4, true)) IS NULL`)
	setTenant   = newInternalStatement(`SELECT WHERE set_config($1, $2, true) IS NULL`)
)

// steps returns the statements that apply the identity before a statement of the given kind. No query may precede a LOCK TABLE or a SET
// TRANSACTION, so other kinds get slower commands.
func (id identity) steps(next statementKind) []*pipelineStep {
	if !id.isSet() {
		return nil
	}
	role := id.roles.Tenants
	if id.tenant.IsAll {
		role = id.roles.Node
	}
	setting := tenanttables.SettingOf(id.name)
	hasRowSecurity := strconv.FormatBool(id.tenant.ID != "")
	if next != kindOther && id.beginsWithRole && id.tenant.ID != "" {
		return []*pipelineStep{newStep(setTenant, setting, id.tenant.ID)}
	}
	if next != kindOther {
		st := newStep(setIdentity, role, setting, "", hasRowSecurity)
		st.values[2] = append([]byte{}, id.tenant.ID...) // never nil, which would be NULL
		return []*pipelineStep{st}
	}
	return []*pipelineStep{
		newUnpreparedStep("SET LOCAL role = " + sqlconn.QuoteText(role)),
		newUnpreparedStep("SET LOCAL " + sqlconn.QuoteName(setting) + " = " + sqlconn.QuoteText(id.tenant.ID)),
		newUnpreparedStep("SET LOCAL row_security = " + hasRowSecurity),
	}
}

// checkMayLeaveTransaction fails for a statement that would lose its identity, because it runs outside a transaction.
func (id identity) checkMayLeaveTransaction() error {
	if !id.isSet() || id.tenant.IsAll {
		return nil
	}
	return &CallerError{errors.New("this statement cannot run in a transaction, so it cannot run as a tenant: give it a context from ContextValue.All")}
}

// explain adds the remedy to an error that the identity has caused. It returns other errors unchanged.
func (id identity) explain(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !id.isSet() || !ok:
		return err
	case IsHiddenByPolicy(err) && id.isMixed:
		return fmt.Errorf("%w: a deferred trigger has no tenant in a transaction that writes for several: "+
			"use one transaction for each, or run SET CONSTRAINTS ALL IMMEDIATE before the tenant changes", err)
	case IsHiddenByPolicy(err) && id.tenant.IsMissing():
		return id.name.MissingError("a statement on a protected table").WithCause(err)
	case IsHiddenByPolicy(err) && id.tenant.IsAll:
		return fmt.Errorf("%w: work for all tenants needs tables that the node's role owns, and that have no FORCE ROW LEVEL SECURITY", err)
	case e.Routine == "aclcheck_error" && !id.tenant.IsAll:
		return fmt.Errorf("%w: a tenant's statements run as the role %s, so grant it that right, or use ContextValue.All", err, id.roles.Tenants)
	}
	return err
}

// IsHiddenByPolicy reports whether a statement has failed because row_security is off. Its code is that of a missing right.
func IsHiddenByPolicy(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Routine == "check_enable_rls"
}
