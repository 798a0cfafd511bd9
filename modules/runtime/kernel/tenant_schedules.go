package kernel

import (
	"slices"

	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/delivery"
)

// withTenantSchedules adds the topic and the job of schedule.ForEachTenant to a module that has tenants and schedules. It does so for each
// such module, because only a node that runs the module calls the constructor of its schedules. usage is that of m.Implementation.
func withTenantSchedules(all []Module, m Module, usage wiring.Usage) Module {
	topic := scheduler.TenantTopic(m.Name)
	hasSchedules := slices.Contains(wiring.NotesOf[*wiring.Kind](usage), Schedules)
	if !hasSchedules || tenantsIn(all, m).Name() == "" || hasNilEntry(m) || m.publishes(topic) {
		return m
	}
	subscriber := scheduler.TenantSubscriber(m.Name)
	m.Contract.Topics = append(slices.Clip(m.Contract.Topics), topic)
	m.Subscribers = append(slices.Clip(m.Subscribers), subscriber)
	m.Implementation = wiring.List(m.Implementation, wiring.Contribute(EventHandlers, func(s *scheduler.Scheduler) []EventHandler {
		return []EventHandler{{Subscriber: subscriber.Name, Handler: delivery.OnPrepared(topic, s.RunForTenant, nil)}}
	}))
	return m
}
