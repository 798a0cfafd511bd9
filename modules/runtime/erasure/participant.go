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
)

// Hook is a function of modules.OnErase.
type Hook func(context.Context) error

// Participant does one module's part of all erasures, for one run of the module. The kernel calls Register, Load, CatchUp, Start, Unload
// and Stop, in this order.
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

// Unload keeps this node's requests from reaching the participant. It must follow Load, even after a failed start.
func (p *Participant) Unload() { p.hub.local.CompareAndDelete(p.module, p) }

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
