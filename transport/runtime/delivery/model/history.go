package model

import "context"

// History tells the outbox and the consumer what earlier releases of the program have left in the module's database. The type Store of
// package modules/runtime/deploy/release implements it.
type History interface {
	// Topics returns the names of the topics that this release publishes.
	Topics() []string
	// RemovedFields returns a topic's entry in shape.History.Removed.
	RemovedFields(topic string) []string
	// Recipients returns the names under which the deliveries to a topic's subscribers are stored. A handler that has moved to another
	// subscriber keeps its other name for as long as a replica of the other release runs.
	Recipients(topic string, subscribers []string) []string
	// OtherNames returns the subscribers that a handler belongs to in other releases. They may have handled events with ids up to lastID.
	OtherNames(subscriber, topic string) (names []string, lastID string)
	// HasHandled reports whether the receipt exists, whichever module its subscriber belongs to. It fails with Unavailable while that
	// subscriber is still running the event's job.
	HasHandled(ctx context.Context, r Receipt) (bool, error)
}

// NoHistory is the History of a database that only one release has used.
type NoHistory struct{}

// Topics returns nil.
func (NoHistory) Topics() []string { return nil }

// RemovedFields returns nil.
func (NoHistory) RemovedFields(string) []string { return nil }

// Recipients returns subscribers.
func (NoHistory) Recipients(_ string, subscribers []string) []string { return subscribers }

// OtherNames returns no names.
func (NoHistory) OtherNames(_, _ string) (names []string, lastID string) { return nil, "" }

// HasHandled returns false.
func (NoHistory) HasHandled(context.Context, Receipt) (bool, error) { return false, nil }

// HistoryOf returns p.History, or NoHistory if that is nil.
func HistoryOf(p *Ports) History {
	if p.History == nil {
		return NoHistory{}
	}
	return p.History
}
