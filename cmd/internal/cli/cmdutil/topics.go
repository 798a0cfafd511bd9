package cmdutil

import (
	"slices"

	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// WatchedTopics returns the topics whose events a module receives live, without storage. The first list has the topics received on
// every node that runs the module. The second has the topics that the module's HTTP routes receive on every gateway.
func WatchedTopics(m kernel.Module) (onModuleNodes, onGateways []string) {
	if m.Routes != nil {
		onGateways = TopicNames(m.RouteWatches)
	}
	return TopicNames(m.Watches), onGateways
}

// TopicNames returns the sorted names of the topics.
func TopicNames(topics []contract.AnyTopic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Info().Name)
	}
	slices.Sort(names)
	return names
}
