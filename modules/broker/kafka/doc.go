// Package kafka lets outlets send events to Kafka topics, and inlets read messages from them. A program enables it by listing [Kind] in
// cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// docs/reference/kafka.md describes the logins, records, failures and limits.
//
// # The parts
//
// The sender (sender.go) and the receiver (receiver.go) both use franz-go through client (client.go), which explains failures to
// operators. The receiver is a member of a consumer group. Its offsetCommitter (offsets.go) commits an offset only after the record is
// stored, and its oldRecordFilter (resets.go) keeps a reset of the offsets from delivering very old records again. Its boundsWatcher
// (bounds.go) notices partitions that retention has emptied, or that an open transaction holds up.
package kafka
