package erasure

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/erasure/tenantwork"
	"holon/modules/runtime/work/failingwork"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// Hook is a function of modules.OnErase.
type Hook func(context.Context) error

// Participant does one module's part of all erasures, for one run of the module. The kernel calls Register, Load, CatchUp, Start and Stop,
// in this order.
type Participant struct {
	module string
	hub    *Hub
	db     *moduledb.DB
	store  *records.Store
	work   *tenantwork.Work
	hooks  []Hook
	log    *slog.Logger

	// updating is held from reading a record until memory has it, so that memory gets the records in the order of the database. It guards
	// isLoaded.
	updating *semaphore.Weighted
	isLoaded bool
	memory   *memory
	// stepSlots limits the erasures for which a step uses the module's tables.
	stepSlots *semaphore.Weighted
	// uncompared names the modules whose records this one has not compared with its own yet.
	uncompared []string

	// mu guards the fields below. spawn starts a goroutine that ends with Stop, and is nil unless the participant runs. drivers has a
	// channel for each running driver, which wakes it.
	mu      sync.Mutex
	spawn   func(func(context.Context))
	drivers map[string]chan struct{}

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// maxConcurrentSteps matters after a restore, when a module may have thousands of erasures to apply.
const maxConcurrentSteps = 8

// NewParticipant attaches the table of records to db, which must not be open yet.
func NewParticipant(hub *Hub, db *moduledb.DB, work *tenantwork.Work, hooks []Hook, log *slog.Logger) (*Participant, error) {
	store, err := records.NewStore(db)
	if err != nil {
		return nil, err
	}
	p := &Participant{
		module: db.Module(), hub: hub, db: db, store: store, work: work, hooks: hooks, log: log,
		updating: semaphore.NewWeighted(1), memory: newMemory(), stepSlots: semaphore.NewWeighted(maxConcurrentSteps),
		drivers: make(map[string]chan struct{}),
	}
	p.uncompared = p.otherModules()
	return p, nil
}

// Load reads the module's records, and closes their tenants. It must succeed before the module does any work.
func (p *Participant) Load(ctx context.Context) error {
	if err := p.reload(ctx); err != nil {
		return fmt.Errorf("start module %s: %w", p.module, err)
	}
	p.hub.local.Store(p.module, p)
	return nil
}

// Start resumes the unfinished erasures, and begins to look for new ones.
func (p *Participant) Start(ctx context.Context) error {
	ctx, p.cancel = context.WithCancel(callctx.InBackground(context.WithoutCancel(ctx)))
	spawn := func(do func(context.Context)) { p.running.Go(func() { do(ctx) }) }
	p.mu.Lock()
	p.spawn = spawn
	p.mu.Unlock()
	for _, r := range p.memory.all() {
		p.wakeDriver(r)
	}
	spawn(p.keepComparing)
	if p.db.Shared() {
		spawn(p.followReplicas)
	}
	return nil
}

// Stop interrupts the running steps, and waits for them.
func (p *Participant) Stop() {
	p.hub.local.CompareAndDelete(p.module, p)
	p.mu.Lock()
	p.spawn = nil
	p.mu.Unlock()
	p.cancel()
	p.running.Wait()
}

// FailingWork implements failingwork.Reporter.
func (p *Participant) FailingWork() []failingwork.Work {
	failures := p.memory.failures()
	if len(failures) == 0 {
		return nil
	}
	tenant := slices.Min(slices.Collect(maps.Keys(failures)))
	reason := fmt.Sprintf("for the tenant %s, it %s", tenant, failures[tenant])
	return []failingwork.Work{{Kind: failingwork.Erasures, Module: p.module, Name: p.module, Count: len(failures), Reason: reason}}
}

// Unfinished returns the tenants whose erasure the module still works on or waits for. It reads only memory.
func (p *Participant) Unfinished() (tenants []string) {
	for _, r := range p.memory.all() {
		if !r.IsFinished() {
			tenants = append(tenants, r.Tenant)
		}
	}
	return tenants
}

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
		if r.IsClosed() { // even if the write fails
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

// wakeDriver tells the driver of a record that it has changed. It starts the driver if the record needs one.
func (p *Participant) wakeDriver(r records.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch changed := p.drivers[r.Tenant]; {
	case changed != nil:
		wake.Notify(changed)
	case p.spawn != nil && !r.IsFinished():
		changed = make(chan struct{}, 1)
		p.drivers[r.Tenant] = changed
		p.spawn(func(ctx context.Context) { p.drive(ctx, r.Tenant, changed) })
	}
}

// removeFinishedDriver reports whether a tenant's driver must end. A later change of the record then starts another.
func (p *Participant) removeFinishedDriver(tenant string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.memory.record(tenant).IsFinished() {
		return false
	}
	delete(p.drivers, tenant)
	p.memory.setActivity(tenant, activity{})
	return true
}
