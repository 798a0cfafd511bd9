package erasure

import (
	"context"
	"maps"
	"slices"

	"holon/modules/runtime/erasure/records"
	"holon/transport/runtime/tenancy"
)

// update applies change to a tenant's record, and returns the result. It writes only if the record changes.
func (p *Participant) update(ctx context.Context, tenant string, change func(*records.Record)) (records.Record, error) {
	if err := p.updating.Acquire(ctx, 1); err != nil {
		return records.Record{}, err
	}
	defer p.updating.Release(1)
	stored, err := p.store.Find(ctx, tenant)
	if err != nil {
		return records.Record{}, err
	}
	err = p.save(ctx, []records.Record{stored}, change)
	return p.memory.record(tenant), err
}

// reload reads all records, and merges the given erasures into them.
func (p *Participant) reload(ctx context.Context, learned ...records.Erasure) error {
	if err := p.updating.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.updating.Release(1)
	stored, err := p.store.All(ctx)
	if err != nil {
		return err
	}
	byTenant := make(map[string]records.Record)
	news := make(map[string]records.Erasure)
	for _, e := range learned {
		news[e.Tenant] = news[e.Tenant].Merge(e)
		byTenant[e.Tenant] = records.Record{Tenant: e.Tenant}
	}
	for _, r := range p.memory.all() {
		byTenant[r.Tenant] = records.Record{Tenant: r.Tenant}
	}
	for _, r := range stored {
		byTenant[r.Tenant] = r
	}
	err = p.save(ctx, slices.Collect(maps.Values(byTenant)), func(r *records.Record) { r.Learn(news[r.Tenant]) })
	p.isLoaded = true
	return err
}

// maxRecordsPerWrite keeps the transactions of save short.
const maxRecordsPerWrite = 200

// save applies change to records that were just read, writes those that differ, and remembers all. The caller holds p.updating.
func (p *Participant) save(ctx context.Context, stored []records.Record, change func(*records.Record)) error {
	apply := func(r *records.Record) {
		p.reconcile(r)
		change(r)
	}
	var changed []string
	for _, before := range stored {
		r := before
		apply(&r)
		if r.IsClosed() { // even if the write fails, because some module has stored the erasure
			p.work.Close(r.Tenant)
		}
		if r == before {
			p.remember(r)
		} else {
			changed = append(changed, r.Tenant)
		}
	}
	slices.Sort(changed)
	for tenants := range slices.Chunk(changed, maxRecordsPerWrite) {
		written, err := p.store.Update(ctx, tenants, apply)
		if err != nil {
			return err
		}
		for _, r := range written {
			p.logCompletion(r)
			p.remember(r)
		}
	}
	return nil
}

// reconcile corrects a stored record by what this node knows. A record that PostgreSQL has lost in a restore comes back.
//
// If the other replicas have gone on without this one, its lease had expired. It may have served the tenant since, so all steps are
// repeated.
func (p *Participant) reconcile(r *records.Record) {
	known := p.memory.record(r.Tenant)
	if p.isLoaded && !known.IsClosed() && r.Done >= records.Close {
		r.Learn(r.Again())
	}
	r.Learn(known.Erasure)
}

// remember acts on a record that the database has.
func (p *Participant) remember(r records.Record) {
	if !r.Exists() {
		return
	}
	if r.IsClosed() {
		p.work.Close(r.Tenant)
	}
	if before := p.memory.replace(r); before.Erasure != r.Erasure || before.Done != r.Done {
		p.wakeDriver(r)
	}
}

// logCompletion logs a record that this node has just written, if it ends the module's work. The first module speaks for the program.
func (p *Participant) logCompletion(r records.Record) {
	switch before := p.memory.record(r.Tenant); {
	case !r.IsFinished() || before.IsFinished():
	case before.Step == records.Complete:
		p.log.Info("applied an earlier erasure to the module's data", tenancy.LogKey, r.Tenant, "rows", r.DeletedRows)
	case p.module == p.hub.modules[0]:
		p.log.Info("the erasure of a tenant is complete in all modules", "audit", "erasure", tenancy.LogKey, r.Tenant)
	}
}
