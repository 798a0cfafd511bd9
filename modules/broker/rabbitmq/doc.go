// Package rabbitmq lets outlets send events to a RabbitMQ exchange, and inlets read a RabbitMQ queue, over AMQP 0-9-1. A program enables it
// by listing [Kind] in cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// docs/reference/rabbitmq.md describes the messages, failures and limits.
//
// # The parts
//
// A dialer (server.go) logs in and returns a connection (connection.go). The sender (sender.go) keeps one connection, and sends each batch
// through a publisher (publisher.go) that has its own channel. The receiver (receiver.go) is the only consumer of its queue, and
// acknowledges messages after they are stored.
package rabbitmq
