package scheduler

import (
	"context"
	"errors"
	"fmt"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/pertenant"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

const (
	// tenantConcurrency is how many jobs of a module's schedules run at once on one node.
	tenantConcurrency = 64
	// maxJobsOfTenant limits a tenant's unfinished jobs of one schedule. As for any schedule, one run makes up for all times that pass
	// while the run before it works.
	maxJobsOfTenant = 2
)

// TenantRun is the event that starts one tenant's job of schedule.ForEachTenant.
type TenantRun struct {
	// Schedule is the name under which the schedule is stored, which it keeps when it is renamed. It is also the event's key, so the jobs
	// of one tenant and schedule do not overlap.
	Schedule string `json:"schedule"`
}

// IsTrigger implements model.Trigger: a late job is only one more run.
func (TenantRun) IsTrigger() {}

// TenantTopic returns the topic of a module's TenantRun events.
func TenantTopic(module string) contract.Topic[TenantRun] {
	return contract.Topic[TenantRun]{Name: module + ".tenant_schedules", Schema: 1, Key: func(r TenantRun) string { return r.Schedule }}
}

// TenantSubscriber returns the subscriber whose job is [Scheduler.RunForTenant]. It has the name of its topic.
func TenantSubscriber(module string) contract.Subscriber {
	topic := TenantTopic(module)
	return contract.Subscriber{Name: topic.Name, Topics: []contract.AnyTopic{topic}, HasJobs: true, Concurrency: tenantConcurrency}
}

// PublishThrough sets the outbox that starts the jobs of tenants. holon calls it before Start.
func (s *Scheduler) PublishThrough(o *delivery.Outbox) { s.outbox = o }

// checkTenant rejects a schedule of schedule.ForEachTenant unless its value is the module's tenant.
func checkTenant(db *moduledb.DB, work *pertenant.Work) error {
	if work == nil || (work.Tenant == db.Tenant() && work.Tenant != "") {
		return nil
	}
	return fmt.Errorf("schedule.ForEachTenant has the value %q, which is not the tenant of module %s: "+
		"pass the value of modules.Tenant, in a module without modules.SharedByTenants", work.Tenant, db.Module())
}

// RunForTenant is one tenant's job.
func (s *Scheduler) RunForTenant(ctx context.Context, r TenantRun) error {
	for _, e := range s.entries {
		if e.perTenant != nil && e.storedName() == r.Schedule {
			return e.perTenant.Run(jobs.LiftTimeLimit(ctx))
		}
	}
	return model.WaitForUpgrade(fmt.Sprintf("this release has no schedule %s with schedule.ForEachTenant: "+
		"deploy one that has, or drop the event", r.Schedule))
}

// startTenantJobs is a run of a schedule of schedule.ForEachTenant. state is that of the run. The transaction of the jobs also records that
// the run has ended, so that no interruption starts them twice.
func (s *Scheduler) startTenantJobs(ctx context.Context, e *parsedSchedule, state State) error {
	tenants, listErr := e.perTenant.List(ctx)
	if len(tenants) == 0 {
		return listErr
	}
	topic := TenantTopic(s.outbox.Module())
	event := topic.Fact(TenantRun{e.storedName()})
	unfinished, err := s.outbox.CountOpenByKey(ctx, topic.Name)
	if err != nil {
		return errors.Join(listErr, err)
	}
	ctx = delivery.WithoutCapacityCheck(ctx) // a refusal would cost all tenants this run
	state.Ended = s.now()
	state.Retry = Retry{}
	err = s.queries.Write(ctx, func(ctx context.Context, q sqlconn.DBTX) error {
		isSeen := make(map[tenancy.Tenant]bool)
		for _, tenant := range tenants {
			if isSeen[tenant] || unfinished[tenant.Key(event.Key)] >= maxJobsOfTenant {
				continue
			}
			isSeen[tenant] = true
			err := s.outbox.Publish(tenant.With(ctx), event)
			if err != nil && !errors.Is(err, closedtenants.ErrErased) {
				return fmt.Errorf("start the job of the tenant %s: %w", tenant.ID, err)
			}
		}
		return s.writeStateInTx(ctx, q, e, state)
	})
	if err == nil && listErr != nil { // a retry would start the jobs of the valid tenants again
		return model.NewPermanentError(listErr)
	}
	return errors.Join(listErr, err)
}
