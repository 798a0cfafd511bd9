// Package eventbridge lets outlets send events to an event bus of Amazon EventBridge. A program enables it by listing [Kind] in
// cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// docs/reference/eventbridge.md describes the credentials, entries, failures and limits.
//
// # The parts
//
// The sender (sender.go) converts events to entries (entry.go) and sends them with concurrent calls of PutEvents. Before each batch it gets
// a client with current credentials (client.go), and makes sure that the bus exists (bus.go).
package eventbridge
