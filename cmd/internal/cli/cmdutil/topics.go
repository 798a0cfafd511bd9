package cmdutil

import (
	"slices"

	"holon/modules"
	"holon/transport/contract"
)

// WatchedTopics returns the topics that a module's Offer and its Surface watch.
func WatchedTopics(m modules.Module) (offer, surface []string) {
	if m.Surface != nil {
		surface = TopicNames(m.SurfaceWatches)
	}
	return TopicNames(m.Watches), surface
}

func TopicNames(topics []contract.AnyTopic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Info().Name)
	}
	slices.Sort(names)
	return names
}
