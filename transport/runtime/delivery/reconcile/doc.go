// Package reconcile repairs differences between a module's event log and a subscriber's inbox.
//
//   - [MissedDeliveryCreator] creates the deliveries that are missing because the publishing node did not know the subscriber yet.
//   - [Reconciler] compares the log with the inbox after either may have been restored from a backup, and corrects the subscriber.
//   - [Responder] is the Reconciler's counterpart on the subscriber's node.
//
// The relay runs the first two for each subscriber, and the consumer runs the third. Their requests travel through the model.Publisher.
//
// # After a restore
//
// The log of one module and the inbox of another may come from backups of different times. So the Reconciler compares them whenever either
// module starts. It can find two kinds of difference:
//
//   - The subscriber has missed events that the log lists as delivered. The relay delivers them again.
//   - The subscriber has handled events that the log has lost. At each start, the log records its last event. The log has no events between
//     that id and the next event, so a receipt in such a gap belongs to a lost event. The Reconciler then corrects the subscriber: the
//     subscriber forgets its data for the event keys of those receipts, and receives the current state of each event key.
//
// The comparison has a head start of one second, and then runs alongside the deliveries. Only a correction pauses the deliveries, because
// an event could otherwise arrive between the forgetting and the current state.
//
// # Repeated restores
//
// A restore forks the log's history, and a second restore can bring another fork back. The comparison finds where the forks diverge:
//
//   - The subscriber keeps a checkpoint: the newest event that it had handled when a log last agreed with it. On SQLite, the Reconciler
//     compares in both directions from 10 seconds before that event.
//   - Each correction moves the checkpoint back to the last receipt before the lost events. The Reconciler compares again from there, until
//     the log has every event that the subscriber lists.
//   - The subscriber marks the receipts before it forgets their event keys. If the correction is interrupted and the other fork returns,
//     the marked events count as missed. After a correction, every running relay compares again.
//
// # PostgreSQL
//
// A restore or a failover can take a PostgreSQL server back to earlier data while nodes run, and event ids are not in the order of commits.
// So the comparison needs more there:
//
//   - An epoch shows that the data may have gone back. It consists of the server's start time, the database's id and the file number of an
//     index. So it changes with a restart, a failover, a copy of the database and pg_restore. The relay checks every 5 seconds, and
//     compares when the epoch has changed on either side.
//   - The log has a checkpoint too. While the epoch stays the same, each side records its newest event in its own database, so a restore
//     takes that record back too. The subscriber lists its receipts from one minute before the checkpoint, and the log reports which of
//     these events it lacks. The minute allows for long transactions and for clocks that differ.
//   - The log saves a delivery's result only in the epoch in which the delivery was read. In a later epoch, the server may have reused the
//     delivery's id, or lost its effect.
//
// # Costs and limits
//
// Each start needs one more synced write, and receipts contain the event key. While new events arrive, each subscriber with an
// modules.Forget handler costs one small write every 5 seconds, or two on PostgreSQL.
//
// Events older than delivery.keep are not compared. So an event key that was forgotten for one fork does not return with the other fork if
// its last event is older than that by then.
package reconcile
