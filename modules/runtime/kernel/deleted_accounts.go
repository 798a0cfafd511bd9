package kernel

import (
	"context"
	"slices"

	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/replies"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
)

// AccountDeletion is the argument of modules.DeletesAccounts.
type AccountDeletion struct {
	Topic contract.AnyTopic
	// NewJob returns a job for the topic that calls erase with the ID of the deleted account.
	NewJob func(erase func(ctx context.Context, id string) error) delivery.Handler
}

// replyStoreSlot holds a module's store of replies. The store is nil unless the module's own code takes it.
type replyStoreSlot struct{ store *replies.Store }

func (s *replyStoreSlot) eraseAccount(ctx context.Context, id string) error {
	if s.store == nil {
		return nil
	}
	return s.store.EraseAccount(ctx, id)
}

// withReplyEraser adds the subscriber that erases the stored replies of deleted accounts, if the program deletes accounts and the module
// may store replies. usage is that of m.Implementation.
func withReplyEraser(all []Module, m Module, usage wiring.Usage) Module {
	deletions := accountDeletions(all)
	mayStoreReplies := usage.HasRaw || slices.Contains(usage.Takes, wiring.KeyOf[*idempotency.Store]())
	if m.ReplyEraser != nil || len(deletions) == 0 || !mayStoreReplies || !m.hasDatabase() {
		return m
	}
	// The jobs run one at a time, because each may read the whole table.
	subscriber := contract.Subscriber{Name: m.Name + ".stored_replies", HasJobs: true, Concurrency: 1, Replayable: true}
	for _, d := range deletions {
		subscriber.Topics = append(subscriber.Topics, d.Topic)
	}
	newHandlers := func(slot *replyStoreSlot) (handlers []EventHandler) {
		for _, d := range deletions {
			handlers = append(handlers, EventHandler{Subscriber: subscriber.Name, Handler: d.NewJob(slot.eraseAccount)})
		}
		return handlers
	}
	m.ReplyEraser = &subscriber
	m.Subscribers = append(slices.Clip(m.Subscribers), subscriber)
	m.Implementation = wiring.List(m.Implementation, wiring.Contribute(EventHandlers, newHandlers))
	return m
}

// accountDeletions leaves out a module that does not publish its topic, as a fake in a test.
func accountDeletions(all []Module) (deletions []AccountDeletion) {
	for _, m := range all {
		if d := m.AccountDeletion; d != nil && !hasNilEntry(m) && m.publishes(d.Topic) {
			deletions = append(deletions, *d)
		}
	}
	return deletions
}

// IsReplyEraser reports whether a subscriber of the module is its ReplyEraser.
func (m Module) IsReplyEraser(s contract.Subscriber) bool {
	return m.ReplyEraser != nil && s.Name == m.ReplyEraser.Name
}

// withoutReplyEraser returns the module with only its other subscribers.
func (m Module) withoutReplyEraser() Module {
	m.Subscribers = slices.DeleteFunc(slices.Clone(m.Subscribers), m.IsReplyEraser)
	return m
}
