package model

import "context"

// History tells the outbox and the consumer what earlier releases of the program have left in the module's database. The type Store of
// package modules/runtime/deploy/release implements it.
type History interface {
	// RemovedFields returns a topic's entry in shape.History.Removed.
	RemovedFields(topic string) []string
	// Recipients returns the names under which the deliveries to a topic's subscribers are stored. A handler that has moved to another
	// subscriber keeps its other name for as long as a replica of the other release runs.
	Recipients(topic string, subscribers []string) []string
	// OtherNames returns the subscribers that a handler belongs to in other releases. They may have handled events with ids up to lastID.
	OtherNames(subscriber, topic string) (names []string, lastID string)
	// Substitutes returns the subscribers that other releases have in place of the given one. They may do the same work or not, so the
	// subscriber neither catches up on their events nor takes those that wait.
	Substitutes(subscriber, topic string) []string
	// HasHandled reports whether the receipt exists, whichever module its subscriber belongs to. It fails with Unavailable while that
	// subscriber is still running the event's job.
	HasHandled(ctx context.Context, r Receipt) (bool, error)
}

// NoHistory is the History of a database that only one release has used.
type NoHistory struct{}

// RemovedFields returns nil.
func (NoHistory) RemovedFields(string) []string { return nil }

// Recipients returns subscribers.
func (NoHistory) Recipients(_ string, subscribers []string) []string { return subscribers }

// OtherNames returns no names.
func (NoHistory) OtherNames(_, _ string) (names []string, lastID string) { return nil, "" }

// Substitutes returns nil.
func (NoHistory) Substitutes(_, _ string) []string { return nil }

// HasHandled returns false.
func (NoHistory) HasHandled(context.Context, Receipt) (bool, error) { return false, nil }
