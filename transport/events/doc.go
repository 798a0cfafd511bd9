// Package events delivers events from the module that committed them to their subscribers, with retries and dead letters.
//
// Module authors need only the following names, most of which docs/events.md shows in use. All other names are holon's machinery.
//
//   - [Outbox.Publish] publishes an event in a transaction. [Outbox.PublishAt] publishes an event later, and [Outbox.Cancel] cancels that.
//   - [Subscribe] gives a subscriber its handlers, and returns a [Subscription]. [On] and [OnPrepared] create the handlers.
//   - [Repeat] runs each handler twice in a test, as after a crash.
//   - [Forget] and [StateProvider] correct a subscriber's data after a restore.
//   - [Watch] and [Missed] create a [Watcher], which receives events on every instance without storing them.
//   - [Feed] passes watched events on to many clients.
//   - [Refused], [Permanent] and [RetryAfter] let the sender of a broker blame an event, or request a pause.
//
// # Terms
//
// The outbox is the publishing side of a module, and its relay delivers the events. The consumer runs a module's handlers. A delivery is
// one event for one subscriber. A receipt is the row in the subscriber's inbox which records that the subscriber has handled an event. The
// event key names the entity that an event is about, such as an order.
//
// # The parts
//
//   - [Outbox] (outbox.go) writes a module's events to its event log. It refuses writes when the backlog (backlog.go) is full or the disk
//     (disk.go) is low, and it fires timers (timers.go).
//   - internal/relay reads the log and sends each subscriber its events, in order and with retries.
//   - internal/bus carries the messages within this process ([Local]) or to another node ([Direct]).
//   - internal/consumer ([Consumer]) runs the subscribers' handlers, so that each event has its effect once.
//   - internal/reconcile repairs differences between a log and a subscriber, after an upgrade or a restore.
//   - [Admin] (admin.go) serves an operator's commands for all outboxes of a node.
//   - internal/model has the data types and the ports, which ports.go exports. [Ports] is what the package needs of a database, and
//     modules/storage/eventlog implements it. [Store] is the same as one interface. [Publisher] is what the relay needs to reach a
//     subscriber.
//
// [NewOutbox] and [NewConsumer] also accept a plain watermill Publisher or Subscriber, and a plain [Log] or [Inbox]. They fill in the
// missing methods once (deprecated.go), and log which features are missing. The cost is that a missing feature is then a warning and not a
// compile error. Package eventstest checks a backend against the rules of these interfaces.
//
// # From Publish to the subscriber's commit
//
// A node starts the loops below when it starts a module: modules/runlist.go calls Consumer.Start and [Outbox.Start].
//
//  1. A module calls [Outbox.Publish] inside its transaction. The store adds the event, and one delivery for each subscriber of its topic,
//     to that transaction. It also registers a callback with storage.AfterCommit.
//  2. After the commit, that callback calls topic.committed, a closure that Outbox.addTopics has made. The closure calls Relay.OnCommit,
//     which passes each delivery to the reader of its subscriber. On SQLite, cursorReader.onCommit puts the delivery into a queue in
//     memory. On PostgreSQL, pollReader.poll reads it from the table, on the one node that delivers to this subscriber.
//  3. subscriberRelay.run takes a batch from the queue, with at most one delivery of each key. sender.send turns it into watermill messages
//     and passes them to the outbox's [Publisher]. That is [Direct], or a wrapper from modules/internal/outlets. The wrapper sends
//     messages for external systems itself, and passes all others to Direct.Publish.
//  4. Direct.Publish calls Local.Publish if the subscriber runs in this process. Otherwise it sends the batch to Local.ReceiveFrom on
//     another node, which calls Local.Publish there. Local.Publish passes the messages to the consumer's watermill router, and waits for
//     the results.
//  5. The router calls subscriberHandler.consume for each message, which leads to subscriberHandler.dispatch. There, handlerFor finds the
//     topic's handler. An event with a prepare function ([OnPrepared]) or with middleware first goes through jobRunner.awaitJob.
//  6. effectWriter.runWithReceipt collects the events that arrive together, and calls the store's OnceEach. That runs their handlers in one
//     transaction, the subscriber's commit, and writes a receipt for each event. An event that already has a receipt is skipped.
//  7. The results return the same way. The relay's resultRecorder finishes, retries or parks each delivery, and resultWriter.flush saves
//     that in the log. If a crash comes first, the event is sent again, and its receipt prevents a second effect.
//
// The transaction travels in the context, so that a module's rows, its event log and its inbox commit together without depending on each
// other. The cost is that a wrong context is detected only at run time. It causes an error, and never a second transaction.
//
// The comments of the internal packages explain the reasons for each step. Watchers have no deliveries and no receipts: see
// modules/internal/watching.
//
// # What an event contains
//
// Keep personal data out of events. The log keeps an event for delivery.keep, a week by default, and nothing may remain of a deleted
// account. The cost is that a subscriber which needs a person's name must request it from the publishing module.
//
// # Order
//
// A subscriber gets the events of one event key one after the other, in the order of their commits, whatever their topics. On PostgreSQL, a
// failover that loses commits can break this order.
//
// # Long jobs
//
// A job is the prepare function of [OnPrepared]. It is a long job if its subscriber declares a Timeout or a Concurrency. Long jobs have
// these guarantees:
//
//   - A node of the subscriber's module runs at most Concurrency jobs at once. The time that a job waits for its turn does not count
//     towards Timeout. A publishing node keeps up to 1,024 jobs in flight.
//   - A slow job delays only later events with the same event key.
//   - Two jobs for the same event never run at once in one process. Another node starts the job again only after the job's own node has not
//     reached PostgreSQL for 30 seconds.
//   - A job continues while the node that published its event restarts or is cut off.
//   - An error at the time limit counts as a failed attempt. A job that ignores its context is not started again while it runs. If that job
//     returns nil later, the event takes effect, even if it was parked meanwhile.
//   - Dropping an event does not end its running job. The effect of a dropped or parked event may thus follow the effects of later events
//     with the same event key.
//   - When the subscriber's node stops, a job has 5 to 8 seconds before its context ends. The interruption does not count as an attempt.
//     The job starts from the top on the next node: at once after a stop, and within 30 seconds after a crash.
//
// A subscriber that declares neither field gets its events in batches, and has weaker guarantees:
//
//   - Up to 512 events from each publishing module are in flight, or 1,024 on PostgreSQL.
//   - A slow event also delays later events of the other event keys in its batch, of which there are up to 63.
//   - Two jobs for the same event never run at once in one process. They can run on two nodes, if the event is delivered again meanwhile.
//
// # When a handler fails
//
// The relay retries the event after the pauses in delivery.retry, and meanwhile only its own event key is blocked. After the last attempt,
// the delivery is parked as a dead letter with its reason, and the next event of that event key is sent.
//
// # When a subscriber is unavailable
//
// If a subscriber accepts no events, because its disk is full or its module does not run, the relay pauses its deliveries and counts no
// attempt. It sends a few events from time to time until one is accepted. [Admin.RelayStates] lists such pauses with their reasons. If the
// subscriber accepts other events, only the event that it could not handle is postponed.
//
// A handler's error with the code Unavailable, StorageFull or Canceled postpones the event in this way. While the whole subscriber is
// paused, the relay leaves its deliveries in the log unchanged. The cost is that "holon events" lists them as waiting, without a reason;
// /status and "holon describe" show the reason. The relay does save the reason for a single event that is postponed repeatedly.
//
// # When the backlog grows
//
// First the module slows its writes. While a node publishes many events, it counts the backlog up to five times a second.
// backpressure.update turns the counts into a delay, which package storage applies before a write takes a connection. Writes are delayed
// and not refused, because a limit on their rate or number would turn a slow subscriber into an outage. The cost is that the delay does not
// slow clients which send without waiting for their responses. Only delivery.max_backlog stops those clients.
//
// The delay begins when a subscriber's backlog grows and its lag exceeds 0.4 seconds. Each write then waits for the excess, but at most
// 0.25 seconds. A node applies the delay only while more than eight of the module's writes are in progress, and never to event handlers. A
// subscriber causes no delay while it is unavailable, retries a delivery or catches up. Outlets and long jobs never cause a delay.
//
// The module refuses to publish when its backlog reaches delivery.max_backlog (HTTP status 503), or when its disk is low (507). There are
// two exceptions:
//
//   - Event handlers may always publish, because their work shrinks a backlog. The cost is that nothing bounds the backlog of a module
//     whose handlers publish more events than they handle.
//   - Replays do not count towards delivery.max_backlog, although "holon events" shows them in the backlog. An operator's replay must not
//     stop the application. The cost is that a replay may use more of the disk than this limit allows; data.min_free still applies.
//
// # Timers
//
// A timer is a row in the module's database. When the timer is due, the outbox publishes its event in the transaction that deletes the row.
// The event carries the timer's id, and the inbox keeps a receipt for that id too. So a timer that a restore brings back has no second
// effect. A subscriber with a [Forget] handler keeps no such receipt, because the correction after the restore undoes the first effect.
//
// A waiting timer uses no memory, and delays no other event. After a forward jump of the wall clock, timers ignore the new time for an
// hour.
//
// # Retention
//
// Receipts are kept one day longer than events (delivery.keep), so that they outlast every normal redelivery. One case remains: a node is
// killed after a delivery and before it saves the result, and returns after the receipt has expired (eight days by default). The subscriber
// then handles the event again. A handler that compares versions, as the user module's does, is not affected.
//
// [Clock] ignores a forward jump of the wall clock for an hour, so that a wrong clock does not delete events and receipts. The cost is that
// they stay an hour longer after a clock was rightly set forward. A jump between two runs of a node looks like time that has passed.
//
// # Outlets
//
// An outlet is a subscriber outside the program, named in [OutboxParams]. Its deliveries never make a module refuse writes. Beyond the
// outlet's own limit the oldest are dropped, and a replay brings them back.
//
// # Restarts
//
// An [Outbox] and a [Consumer] belong to one run of a module, and the next run creates new ones. [Local], [Direct], [Clock] and [Metrics]
// belong to the node, so counters continue. To replace a consumer, stop it, start the new one, and call [Admin.Wake].
//
// [Outbox.Stop] waits for the deliveries in flight and saves their results. Consumer.Stop refuses new events and waits for the handlers. A
// stuck handler delays each of these waits by 10 seconds. While the consumer is stopped, its events wait and no attempt is counted.
// Admin.Wake ends the pause of this node's relays. A relay on another node tries again within 12 seconds, and sooner after a short stop. A
// draining node pauses its relays with [Outbox.SetDraining].
//
// # Releases
//
// Nodes of several releases work together while a cluster is upgraded. If the subscriber's node does not know an event's topic or schema,
// the event waits until that node is upgraded. If the publishing node does not know a subscriber yet, it delivers the missed events after
// its own upgrade. internal/bus/batch.go has the formats in which events travel between nodes.
//
// # The envelope
//
// A message's payload is the event as JSON. Its metadata are the CloudEvents 1.0 attributes id (a UUIDv7), source, type (the topic),
// subject (the event key), time, specversion, datacontenttype and traceparent. The extensions are keyversion (the event key's version),
// schemaversion, cause (the id of the event whose handler published this one), timerid, replayid and release (that of the publishing node).
package events
