// Package tenantwork erases a tenant from holon's own records in one running module: its events, timers, runs, stored replies and the rest.
// It acts on one node, and remembers nothing across starts. Its caller closes the tenant on every replica, waits there until it is idle,
// and then deletes.
//
// Each component refuses or drops the work of a closed tenant by itself; see package closedtenants. Each table declares how it is erased;
// see owntables.Erasure.
package tenantwork

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/replies"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

// Params are the components of one module.
type Params struct {
	DB       *moduledb.DB
	Log      *eventlog.Log
	Outbox   *delivery.Outbox
	Releases *release.Store
	Hub      *watching.Hub
	// Replies returns nil if the module stores no replies. It is called only after the start.
	Replies func() *replies.Store
	// Value is the program's tenant, also for a module that is shared by tenants. It is zero in a program without tenants.
	Value contract.ContextValueInfo
}

// Work is what holon keeps and runs for the tenants of one module. Its methods take a tenancy.Tenant.ID, and are safe for concurrent use.
type Work struct{ p Params }

// New returns the Work of a module, whose database need not be open yet.
func New(p Params) *Work { return &Work{p: p} }

// Exempt returns a context whose statements pass although its tenant is closed. It still cannot publish, set a timer or start a run.
func Exempt(ctx context.Context) context.Context { return closedtenants.Exempt(ctx) }

// Close makes this node refuse the tenant's statements and keys with NotFound "tenant_erased", and drop its events, jobs, timers and
// messages. It may be called before the database opens, and lasts until the module stops.
//
// A module that is shared by tenants refuses nothing. It drops only the events and jobs whose keys are the tenant's.
func (w *Work) Close(id string) {
	if w.p.DB.ClosedTenants().Close(id) {
		w.p.Hub.CloseTenant(w.p.DB.Module(), w.tenantWithID(id))
	}
}

// AwaitIdle waits for the tenant's transactions, handlers, jobs and steps that began on this node before Close. It cancels none of them.
func (w *Work) AwaitIdle(ctx context.Context, id string) error {
	if err := w.p.DB.ClosedTenants().AwaitIdle(ctx, id); err != nil {
		return fmt.Errorf("wait for the running work of the tenant %s in module %s: %w", id, w.p.DB.Module(), err)
	}
	return nil
}

// Delete closes the tenant, and removes it from all tables of holon, in short transactions. It may be repeated.
func (w *Work) Delete(ctx context.Context, id string) error {
	w.Close(id)
	if err := w.delete(ctx, id); err != nil {
		return fmt.Errorf("delete the work of the tenant %q in module %s: %w", id, w.p.DB.Module(), err)
	}
	return nil
}

func (w *Work) delete(ctx context.Context, id string) error {
	db := w.p.DB
	e := tableEraser{db: db, tenant: owntables.Tenant{Tenant: w.tenantWithID(id), Name: db.Tenant()}}
	if e.tenant.ID == "" { // it would match all work without a tenant
		return errNoTenant
	}
	if first, until := w.p.Releases.FirstTenant(); first == id {
		e.tenant.FirstUntil = until
	}
	ctx = db.Tenant().All().With(ctx)
	for _, component := range catalog.Components() {
		for _, table := range component.Tables {
			if err := e.eraseOwnTable(ctx, component, table); err != nil {
				return fmt.Errorf("table %s: %w", table.Name, err)
			}
		}
	}
	if err := w.deleteFromReplyTable(ctx, e); err != nil {
		return err
	}
	if err := w.p.Log.ReloadDeliveries(ctx); err != nil {
		return err
	}
	if err := w.p.Outbox.OnTenantDeleted(ctx); err != nil {
		return err
	}
	return db.EmptyJournal(ctx)
}

var errNoTenant = errors.New("no tenant of this program can have that ID")

func (w *Work) deleteFromReplyTable(ctx context.Context, e tableEraser) error {
	store := w.p.Replies()
	if store == nil {
		return nil
	}
	if table, isOfModule := store.ModuleTable(); isOfModule {
		return e.erase(ctx, table.Name, table.Erase)
	}
	return nil
}

// tenantWithID returns a missing tenant if the program has none, or if id is not valid.
func (w *Work) tenantWithID(id string) tenancy.Tenant {
	value := w.p.Value
	if value.Name == "" {
		return tenancy.Tenant{}
	}
	encoded := []byte(id)
	zero, _ := json.Marshal(reflect.Zero(value.Type).Interface()) // a type that fails here is taken for no string
	if strings.HasPrefix(string(zero), `"`) || !json.Valid(encoded) {
		encoded, _ = json.Marshal(id) // encoding a string cannot fail
	}
	return tenancy.Name(value.Name).In(value.Name + "=" + url.QueryEscape(string(encoded)))
}
