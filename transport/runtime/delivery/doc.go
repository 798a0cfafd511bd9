// Package delivery takes events from the transaction that publishes them to their subscribers, with retries and dead letters. Module
// authors do not import it: package events has their names.
//
// # The parts
//
//   - [Outbox] (outbox.go) writes a module's events to its event log. It refuses writes when the backlog (backlog.go) is full or the disk
//     (disk.go) is low, and it fires timers (timers.go).
//   - events.PublishIn stages an event in an application's own transaction, and the outbox moves it into the log (staging.go).
//   - Package relay reads the log and sends each subscriber its events, in order and with retries.
//   - Package bus carries the messages within this process ([bus.Local]) or to another node ([bus.Direct]).
//   - Package consumer runs the subscribers' handlers (subscription.go), so that each event has its effect once.
//   - Package jobs runs the handlers that may take longer than a delivery, and has the rule that retries or parks a delivery.
//   - Package reconcile repairs differences between a log and a subscriber, after an upgrade or a restore.
//   - [Admin] (admin.go) serves an operator's commands for all outboxes of a node.
//   - Package model has the data types and the ports. [model.Ports] is what these packages need of a database, and
//     modules/runtime/work/eventlog implements it. [model.Publisher] is what the relay needs to reach a subscriber.
//   - Package codec has the released formats that pack several values into one string.
//
// # From Publish to the subscriber's commit
//
// A node starts the loops below when it starts a module: modules/runtime/kernel/runlist.go calls Consumer.Start and
// [Outbox.Start].
//
//  1. A module calls [Outbox.Publish] inside its transaction. The store adds the event, and one delivery for each subscriber of its topic,
//     to that transaction. It also registers a callback with storage.AfterCommit.
//  2. After the commit, that callback calls topic.committed, a closure that Outbox.addTopics has made. The closure calls Relay.OnCommit,
//     which passes each delivery to the reader of its subscriber. On SQLite, cursorReader.onCommit puts the delivery into a queue in
//     memory. On PostgreSQL, pollReader.poll reads it from the table, on the one node that delivers to this subscriber.
//  3. subscriberRelay.run takes a batch from the queue, with at most one delivery of each key. sender.send turns it into watermill messages
//     and passes them to the outbox's [model.Publisher]. That is [bus.Direct], or a wrapper from modules/runtime/messaging/outlets. The wrapper sends
//     messages for external systems itself, and passes all others to Direct.Publish.
//  4. Direct.Publish calls Local.Publish if the subscriber runs in this process. Otherwise it sends the batch to Local.ReceiveFrom on
//     another node, which calls Local.Publish there. Local.Publish passes the messages to the consumer's watermill router, and waits for
//     the results.
//  5. The router calls subscriberHandler.consume for each message, which leads to subscriberHandler.dispatch. There, handlerFor finds the
//     topic's handler. An event with a prepare function (a job) or with middleware first goes through jobs.Runner.Await.
//  6. effectWriter.runWithReceipt lets the store run the handler in a transaction, the subscriber's commit, which also writes the event's
//     receipt. An event that already has a receipt is skipped.
//  7. The results return the same way. The relay's resultRecorder finishes, retries or parks each delivery, and resultWriter.flush saves
//     that in the log. If a crash comes first, the event is sent again, and its receipt prevents a second effect.
//
// The transaction travels in the context, so that a module's rows, its event log and its inbox commit together without depending on each
// other. The cost is that the compiler cannot detect a wrong context. Publish fails without a transaction, but on PostgreSQL a statement
// with a wrong context commits outside the transaction.
//
// The comments of the packages below this one explain the reasons for each step. Watchers have no deliveries and no receipts: see
// modules/runtime/messaging/watching. bus/batch.go has the formats in which events travel between nodes, and docs/reference/md
// defines the terms.
//
// # Restarts
//
// An [Outbox] and a [consumer.Consumer] belong to one run of a module, and the next run creates new ones. [bus.Local], [bus.Direct],
// [Clock] and [Metrics] belong to the node, so counters continue. To replace a consumer, stop it, start the new one, and call [Admin.Wake].
//
// [Outbox.Stop] waits for the deliveries in flight and saves their results. Consumer.Stop refuses new events and waits for the handlers. A
// stuck handler delays each of these waits by 10 seconds. While the consumer is stopped, its events wait and no attempt is counted.
// Admin.Wake ends the pause of this node's relays. A relay on another node tries again within 12 seconds, and sooner after a short stop. A
// draining node pauses its relays with [Outbox.SetDraining].
package delivery
