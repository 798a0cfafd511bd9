package flow

import (
	"slices"
	"strings"
)

// topicRenamer adapts a run to a release in which the module of an awaited topic has another name. It works on the run in memory, because
// pages never change, and because the stored names may come from any earlier or later release.
type topicRenamer struct {
	// modules maps the other names that modules have had to their present ones. signals are the topics that the flow can await.
	modules map[string]string
	signals []string
}

// nameOf returns the name under which the flow knows a recorded topic.
func (n topicRenamer) nameOf(topic string) string {
	module, event, _ := strings.Cut(topic, ".")
	renamed := n.modules[module] + "." + event
	if slices.Contains(n.signals, renamed) && !slices.Contains(n.signals, topic) {
		return renamed
	}
	return topic
}

// rename changes the topics in a run whose pages are loaded.
func (n topicRenamer) rename(r *record) {
	if len(n.modules) == 0 {
		return
	}
	for _, s := range r.listedSteps() {
		if s.Kind == kindAwait {
			n.renameAwait(s)
		}
	}
	n.renameEvents(r.events.waiting)
	waiting := make(map[string]int)
	for topic, count := range r.Paged.Waiting {
		waiting[n.nameOf(topic)] += count
	}
	if len(waiting) > 0 {
		r.Paged.Waiting = waiting
	}
}

func (n topicRenamer) renameAwait(s *stepRecord) {
	topics := strings.Split(s.Name, topicSeparator)
	for i, topic := range topics {
		topics[i] = n.nameOf(topic)
	}
	slices.Sort(topics)
	s.Name = strings.Join(topics, topicSeparator)
	s.Topic = n.nameOf(s.Topic)
}

// renameEvents also sorts the events, because a row keeps their order only among those with the same name.
func (n topicRenamer) renameEvents(events []*event) {
	if !slices.ContainsFunc(events, func(e *event) bool { return n.nameOf(e.Topic) != e.Topic }) {
		return
	}
	for _, e := range events {
		e.Topic = n.nameOf(e.Topic)
	}
	slices.SortStableFunc(events, func(a, b *event) int { return a.Arrived.Compare(b.Arrived) })
}
