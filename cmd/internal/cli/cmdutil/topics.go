package cmdutil

import (
	"slices"

	"holon/modules"
	"holon/transport/contract"
)

// WatchedTopics returns the names of the topics that a module watches: on each of its instances (offer), and on each gateway
// (surface).
func WatchedTopics(m modules.Module) (offer, surface []string) {
	if m.Surface != nil {
		surface = TopicNames(m.SurfaceWatches)
	}
	return TopicNames(m.Watches), surface
}

// TopicNames returns the sorted names of the topics.
func TopicNames(topics []contract.AnyTopic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Info().Name)
	}
	slices.Sort(names)
	return names
}
