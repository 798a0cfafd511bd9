// Package events delivers events from the module that committed them to their subscribers, with retries and dead letters.
//
// Module authors need only a few names: [Outbox.Publish] to send an event, [Subscribe] and [On] to handle one, and [Watch] and [Feed] to
// receive one on every instance without storing it. docs/recipes.md shows them in use, and docs/reference.md lists them. All other names are
// holon's machinery.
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
//     modules/storage/eventlog implements it. [Store] is the same as one interface. [Publisher] is what the relay needs to reach a subscriber.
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
//  4. Direct.Publish calls Local.Publish if the subscriber runs in this process. Otherwise it sends the batch to Local.ReceiveFrom on another
//     node, which calls Local.Publish there. Local.Publish passes the messages to the consumer's watermill router, and waits for the results.
//  5. The router calls subscriberHandler.consume for each message, which leads to subscriberHandler.dispatch. There, handlerFor finds the
//     topic's handler. An event with a prepare function ([OnPrepared]) or with middleware first goes through jobRunner.awaitJob.
//  6. effectWriter.runWithReceipt collects the events that arrive together, and calls the store's OnceEach. That runs their handlers in one
//     transaction, the subscriber's commit, and writes a receipt for each event. An event that already has a receipt is skipped.
//  7. The results return the same way. The relay's resultRecorder finishes, retries or parks each delivery, and resultWriter.flush saves that in
//     the log. If a crash comes first, the event is sent again, and its receipt prevents a second effect.
//
// docs/design/events.md links each step to its file, and explains the reasons.
//
// # Order
//
// A subscriber gets the events of one key one after the other, in the order of their commits, whatever their topics. An event that is being
// retried blocks only its own key. After an event is parked, its key continues.
//
// # When a subscriber is unavailable
//
// If a subscriber accepts no events, because its disk is full or its module does not run, the relay pauses its deliveries and counts no
// attempt. It sends a few events from time to time until one is accepted. [Admin.RelayStates] lists such pauses with their reasons. If the
// subscriber accepts other events, only the event that it could not handle is postponed.
//
// # Outlets
//
// An outlet is a subscriber outside the program, named in [OutboxParams]. Its deliveries never make a module refuse writes. Beyond the
// outlet's own limit the oldest are dropped, and a replay brings them back.
//
// # Restarts
//
// An [Outbox] and a [Consumer] belong to one run of a module, and the next run creates new ones. [Local], [Direct], [Clock] and [Metrics]
// belong to the node. To replace a consumer, stop it, start the new one, and call [Admin.Wake].
//
// # Releases
//
// Nodes of several releases work together while a cluster is upgraded. If the subscriber's node does not know an event's topic or schema,
// the event waits until that node is upgraded. If the publishing node does not know a subscriber yet, it delivers the missed events after
// its own upgrade. internal/bus/batch.go has the formats in which events travel between nodes.
//
// # The envelope
//
// A message's payload is the event as JSON. Its metadata are the CloudEvents 1.0 attributes id (a UUIDv7), source, type (the topic), subject
// (the key), time, specversion, datacontenttype and traceparent. The extensions are keyversion (the key's version), schemaversion, cause (the
// id of the event whose handler published this one), timerid, replayid and release (that of the publishing node).
package events
