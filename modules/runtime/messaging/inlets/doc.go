// Package inlets publishes messages from brokers and webhooks as events of a module.
//
// A node has one [Hub], which keeps the state and the counters of each inlet across restarts of modules. Each run of a module has a
// [ModuleInlets], which starts and stops that module's inlets. A message passes through three steps:
//
//   - A brokerReceiver (receiver.go) reads it from a broker, or a webhookHandler (hook.go) receives it from a gateway.
//   - The messageConverter (converter.go) passes it through the inlet's adapters (adapt.go), and turns it into a delivery.Arrival.
//   - The messageWriter (writer.go) stores the event together with a receipt, by which a repeated message is recognised.
//
// Only then is the message acknowledged, and the relay delivers the event like any other. A gateway forwards a webhook request as an
// ordinary idempotent call, with the retries and certificate checks of all calls.
//
// # Why an inlet publishes
//
// A message that went straight to a handler would block its partition during retries, and could not be parked as a dead letter. The cost of
// publishing it first is that each message is written twice, and its JSON is decoded twice.
//
// An invalid message cannot block an inlet either. The messageConverter makes every string acceptable to both SQLite and PostgreSQL, and
// the message is stored whole as a dead letter (parked.go).
//
// When an operator retries such a dead letter, the relay gives it back to the inlet and not to the subscriber. Only the inlet can find the
// message's topic, event key and id once the program knows its shape. The receipt of the new event makes a repeated retry harmless.
//
// # Limits
//
// Inlets may fill only a share of delivery.max_backlog, so that space remains for the module's own events: half for brokers, and three
// quarters for webhooks. Outbox.InletCapacity reports how many messages still fit, and Outbox.Receive also checks the disk.
//
// An inlet that has had no space for 30 seconds is "failing". Beyond its share, a webhook gets 503. Webhooks have the larger share because
// their sender may give up. While the module's disk is low or its database is unavailable, an inlet acknowledges nothing. A draining node
// reads no broker, but still accepts webhooks.
package inlets
