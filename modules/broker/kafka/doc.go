// Package kafka lets outlets send events to Kafka topics, and inlets read messages from them. A program enables it by listing [Kind]
// in cmd.Program.Brokers. docs/brokers.md lists the settings.
//
// The sender (sender.go) and the receiver (receiver.go) both use franz-go through client (client.go), which explains failures to
// operators. The receiver is a member of a consumer group. Its offsetCommitter (offsets.go) commits an offset only after the record is
// stored, and its oldRecordFilter (resets.go) keeps a reset of the offsets from delivering very old records again.
//
// # Duplicates
//
// The sender closes its client after a failure of the broker. franz-go keeps a record until the result is known, so the retries during an
// outage would otherwise pile up copies. The cost is that a record which was in flight can be written twice.
//
// The receiver does not delay a rebalance while it stores records. The partition's new owner starts at the committed offset, and the
// inlet's receipts drop the copies. The cost is that a few records are read twice.
//
// Receipts expire, so the receiver also saves its offsets in the module's database (broker.Positions), which keeps one position for every
// six hours. The newest position that is older than every receipt is the floor. After a reset, the oldRecordFilter skips old records below
// the floor. A time alone would not be enough, because a record may be old and still unread.
package kafka
