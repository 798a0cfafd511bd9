package kernel

import (
	"context"
	"fmt"
	"slices"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// EventTenant says where a module's handlers get the tenant of a topic's events.
type EventTenant struct {
	Topic string
	// Read is the function of modules.TenantOf. It is nil for modules.TenantOfPublisher.
	Read func(context.Context, *model.Event) (tenancy.Tenant, error)
}

// tenantRules returns a rule for each topic whose handlers in m do not get the publisher's tenant.
func tenantRules(all []Module, m Module) map[string]consumer.TenantRule {
	rules := make(map[string]consumer.TenantRule)
	for _, s := range m.Subscribers {
		for _, topic := range s.Topics {
			if rule, hasRule := tenantRule(all, m, topic.Info()); hasRule {
				rules[topic.Info().Name] = rule
			}
		}
	}
	return rules
}

func tenantRule(all []Module, m Module, topic contract.TopicInfo) (rule consumer.TenantRule, hasRule bool) {
	rule.Name = ProgramTenants(all).Name()
	if rule.Name == "" || !slices.Contains(sharedTopics(all), topic.Name) {
		return rule, false
	}
	if i := slices.IndexFunc(m.Tenants.OfEvents, func(t EventTenant) bool { return t.Topic == topic.Name }); i >= 0 {
		rule.Read = m.Tenants.OfEvents[i].Read
		return rule, rule.Read != nil
	}
	// A shared module has no tenants' rows. But its job may call a module that has, and must not reach only one tenant's there.
	rule.IsForAll = topic.ConcernsAllTenants
	return rule, rule.IsForAll || !m.Tenants.IsShared
}

// tenantReaders returns the functions of modules.TenantOf in m for the topics of shared modules, by topic.
func tenantReaders(all []Module, m Module) map[string]func(context.Context, *model.Event) (tenancy.Tenant, error) {
	readers := make(map[string]func(context.Context, *model.Event) (tenancy.Tenant, error))
	for _, t := range m.Tenants.OfEvents {
		if t.Read != nil && slices.Contains(sharedTopics(all), t.Topic) {
			readers[t.Topic] = t.Read
		}
	}
	return readers
}

// topicsWithoutTenant returns the topics whose handlers in m get neither a tenant nor all.
func topicsWithoutTenant(all []Module, m Module) (topics []string) {
	for topic, rule := range tenantRules(all, m) {
		if rule.Read == nil && !rule.IsForAll {
			topics = append(topics, topic)
		}
	}
	return topics
}

// validateEventTenants rejects a part modules.TenantOf or modules.TenantOfPublisher that would have no effect, or contradicts another.
func validateEventTenants(all []Module, m Module) error {
	var seen []string
	for _, t := range m.Tenants.OfEvents {
		isRepeated := slices.Contains(seen, t.Topic)
		seen = append(seen, t.Topic)
		isInbound := hasTopic(m.Inbound, t.Topic)
		watchesShared := hasTopic(slices.Concat(m.Watches, m.RouteWatches), t.Topic) && slices.Contains(sharedTopics(all), t.Topic)
		switch {
		case isRepeated:
			return fmt.Errorf("module %q names the tenant of %s twice: keep one modules.TenantOf or modules.TenantOfPublisher", m.Name, t.Topic)
		case t.Read == nil && !subscribesToShared(all, m, t.Topic):
			return fmt.Errorf("module %q takes modules.TenantOfPublisher only for a shared module's topic that it subscribes to: remove it for %s",
				m.Name, t.Topic)
		case t.Read != nil && isInbound && m.Tenants.IsShared:
			return fmt.Errorf("module %q has SharedByTenants, so its Inbound topics have no tenant: remove modules.TenantOf for %s", m.Name, t.Topic)
		case t.Read != nil && !isInbound && !watchesShared && !subscribesToShared(all, m, t.Topic):
			return fmt.Errorf("module %q takes modules.TenantOf for each of its Inbound topics, and for a shared module's topic that it "+
				"subscribes to or watches: remove it for %s", m.Name, t.Topic)
		}
	}
	return nil
}

// subscribesToShared reports whether m has a handler for a topic of a shared module. In a test, the topic's module may be missing, and so
// may an optional subscriber for it.
func subscribesToShared(all []Module, m Module, topic string) bool {
	publisher, err := findModule(all, contract.TopicInfo{Name: topic}.Module())
	if err != nil || !hasTopic(publisher.Contract.Topics, topic) {
		return true
	}
	isSubscribed := slices.ContainsFunc(m.Subscribers, func(s contract.Subscriber) bool { return hasTopic(s.Topics, topic) })
	return isSubscribed && publisher.Tenants.IsShared
}

// validateTopicsForAll rejects a topic that would let one tenant's events change the rows of all.
func validateTopicsForAll(all []Module, m Module) error {
	for _, topic := range m.Contract.Topics {
		if info := topic.Info(); info.ConcernsAllTenants && tenantsIn(all, m).Name() != "" {
			return fmt.Errorf("topic %q has ConcernsAllTenants, but each event of module %q belongs to a tenant: remove the field, or add "+
				"modules.SharedByTenants", info.Name, m.Name)
		}
	}
	return nil
}

// validateSignalTenants rejects a signal that could find no run. Unlike a handler, a signal has no code that could set the tenant.
func validateSignalTenants(all []Module, m Module) error {
	if m.Tenants.IsShared {
		return nil
	}
	for _, topic := range m.Tenants.Signals {
		if rule, hasRule := tenantRule(all, m, topic); hasRule && rule.Read == nil {
			return fmt.Errorf("module %q has a modules.Signal for %s, which is from a shared module, and so has no tenant whose run it could reach: "+
				"add modules.TenantOf or modules.TenantOfPublisher for the topic", m.Name, topic.Name)
		}
	}
	return nil
}
