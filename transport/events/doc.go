// Package events publishes a module's events, and lets handlers and jobs say what becomes of an event.
//
// A module handles events with modules.On and modules.Job, and watches them with modules.Watch. docs/events.md shows how.
//
//   - [Outbox.Publish] publishes an event of up to [MaxPayload] bytes in a transaction. [Outbox.PublishAt] publishes an event later, and
//     [Outbox.Cancel] cancels that.
//   - [PublishIn] publishes an event in a PostgreSQL transaction of your own pool.
//   - A job parks its event with [Permanent], and waits with [RetryAfter]. [AttemptOf] returns the number of its attempt.
//   - [AttributesOf] returns the attributes of a message that has come from a broker or webhook.
//   - [Repeat] runs each handler twice in a test, as after a crash.
//   - [StateProvider] lets subscribers correct their data after a restore.
//   - [Feed] passes watched events on to many clients.
//   - [Refused], [Permanent], [RetryAfter] and [Throttled] let the sender of a broker blame an event, or request a pause.
//
// Keep personal data out of events. The log keeps an event for delivery.keep, a week by default, and nothing may remain of a deleted
// account. The cost is that a subscriber which needs a person's name must request it from the publishing module.
//
// docs/reference/delivery.md has the guarantees for order, retries, jobs and timers. transport/runtime/delivery has the workings.
package events
