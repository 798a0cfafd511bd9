// Package rabbitmq lets outlets send events to a RabbitMQ exchange, and inlets read a RabbitMQ queue, over AMQP 0-9-1. A program enables it
// by listing [Kind] in cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// With the setting user, holon logs in by SASL PLAIN. Without that setting, the client certificate names the user (SASL EXTERNAL), which
// needs the plugin rabbitmq_auth_mechanism_ssl.
//
// With the setting create, a new queue is a quorum queue with a single active consumer and the delivery limit 2147483647. A policy's
// delivery limit still applies to that queue. The exchanges in the setting bindings must exist, and holon never removes a binding.
//
// # What an outlet publishes
//
// Messages are persistent and mandatory. An event counts as delivered when RabbitMQ has confirmed it and has not returned it. The
// properties message_id and type are the event's id and topic. A traced event also has the header traceparent.
//
// The rest follows the CloudEvents binding for AMQP. In binary mode, the body is the event's JSON data, content_type is application/json,
// and each attribute is a header such as cloudEvents_id. In structured mode, the body is one JSON object with the attributes and the data,
// and content_type is application/cloudevents+json.
//
// The events of an event key enter each queue in their order. A reader keeps that order only if the queue has one consumer. For a
// consistent-hash exchange, set routing_key to "{key}".
//
// # When an outlet fails
//
//   - If the connection, TLS, the login or a permission fails, or if the exchange is missing, the events wait. "holon events ls" shows the
//     cause.
//   - If no queue accepts a message, the event waits, and so do later events with its event key. The event is not parked, because a queue
//     that is missing for an hour would then leave an hour of events to retry by hand, out of order.
//   - If a queue rejects a message because the queue is full or unavailable, the event waits. Other queues that accepted the message get it
//     again at each retry.
//   - During a memory or disk alarm, the events wait. The events in flight may arrive twice when the alarm ends.
//   - A message that is larger than max_message_size is parked at once. The rest of its batch is sent again.
//   - A message is also parked at once if its routing key is longer than 255 bytes, or if its headers exceed one frame of 128 KiB.
//
// # What an inlet reads
//
// One replica of the module reads the queue. The inlet never rejects a message, so bad messages are parked in holon and do not reach a dead
// letter exchange. If the queue is missing or is deleted, the inlet shows the cause and keeps trying.
//
//   - A CloudEvent in either mode is recognised as a repeat by its source and id. Its headers may have the prefix "cloudEvents_" or
//     "cloudEvents:".
//   - Plain JSON is recognised as a repeat by its message_id, or by the header that the setting id_header names.
//   - Plain JSON without an id, and anything else, needs an adapter, and is otherwise parked with the reason. An adapter finds the
//     properties type and correlation_id among the headers.
//
// The inlet refuses a stream, and shows that as the cause. RabbitMQ keeps no position for a stream's AMQP consumer, so the inlet would miss
// every message that is published while it is not connected.
//
// Two consumers of one queue would break the order, so the inlet also keeps trying while the queue has another consumer. How well a second
// consumer is kept out depends on the queue:
//
//   - On a classic queue, the inlet is an exclusive consumer.
//   - With x-single-active-consumer, RabbitMQ delivers to one consumer only.
//   - A quorum queue without that argument ignores the exclusive flag, so the inlet can only count the consumers when it connects. Another
//     program can join later, and two nodes that connect at the same moment can reorder messages.
//
// # How RabbitMQ loses messages
//
// A durable classic queue survives a restart, but not the loss of its node. By default, a queue with a length limit drops its oldest
// messages. Each lost connection counts as a delivery of the unacknowledged messages, and thus towards the queue's delivery limit.
//
// # Limits
//
//   - Connecting may take 10 seconds, including TLS and the login.
//   - A message may have the server's max_message_size, which by default is 128 MiB in RabbitMQ 3 and 16 MiB in RabbitMQ 4.
//   - The name of an exchange or a queue may have 255 bytes.
//   - The setting prefetch is at most 65,535. The node keeps that many unacknowledged messages in memory, and stores up to half of them in
//     one transaction.
//   - While the module can store nothing, the inlet acknowledges nothing. After RabbitMQ's consumer_timeout, 30 minutes by default, the
//     inlet connects again and gets the same messages.
//
// # The parts
//
// A dialer (server.go) logs in and returns a connection (connection.go). The sender (sender.go) keeps one connection, and sends each batch
// through a publisher (publisher.go) that has its own channel. The receiver (receiver.go) is the only consumer of its queue, and
// acknowledges messages after they are stored.
package rabbitmq
