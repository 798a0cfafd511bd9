// Package kafka lets outlets send events to Kafka topics, and inlets read messages from them. A program enables it by listing [Kind] in
// cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// Without the setting create, holon creates no topic, even if the broker has auto.create.topics.enable. holon never changes an existing
// topic. Without the setting insecure, a password or a token never travels without TLS to another host, even if a broker on loopback
// advertises such a host.
//
// # Logging in with a role or a token
//
// With the SASL mechanism aws-msk-iam, and only then, the AWS SDK looks for credentials at the first connection. The SDK tries its
// variables, a web identity, the profile, the container's role and the machine's role. The region of the signature comes from the broker's
// name, or else from AWS_REGION. A web identity needs AWS_REGION in any case, and its session is named "holon" by default.
//
// With oauthbearer, the token comes from one of two sources. SASL extensions cannot be set.
//
//   - The file token_file is read for each login. Another program must renew the token in time.
//   - The server at token_url issues tokens for OAuth's client credentials, which are the settings user and password. A token is used
//     until a minute before it expires. The node's ca_file and HTTPS_PROXY apply to that server, and the settings under tls do not. holon
//     follows no redirect.
//
// Fetching credentials or a token may take 10 seconds. If the broker limits the life of a session, the client logs in again in time.
//
// # What an outlet writes
//
// A record follows the CloudEvents binding for Kafka. In binary mode, the value is the event's JSON data, the header content-type is
// application/json, and each attribute is a header such as ce_id or ce_type. In structured mode, the value is one JSON object with the
// attributes and the data, and content-type is application/cloudevents+json. A traced event also has the header traceparent. The record's
// timestamp is the time of sending, and the attribute time is the time of the event.
//
// The record key is the event key. It selects the partition as in the Java client (murmur2). The producer is idempotent, and waits for all
// in-sync replicas.
//
// # When an outlet fails
//
//   - If the connection, TLS, SASL or an ACL fails, the events wait and the node logs the cause. The same holds if the topic is missing, or
//     has too few in-sync replicas.
//   - If one broker is down or a partition has no leader, the events of the affected partitions wait. Other events that are in flight at
//     that moment can be written twice, and are sent again while they take more than a second.
//   - An event that is larger than max_bytes, max_request_bytes or the topic's max.message.bytes is parked at once.
//   - An event that the broker rejects with INVALID_RECORD is retried, and then parked.
//
// Kafka refuses whole batches. The outlet then sends the batch's events one by one, so that only the bad event is blamed.
//
// # What an inlet reads
//
// All replicas of the module read at once, each from its own partitions. The inlet reads only committed transactions. If the broker, the
// topic or a permission is missing, the inlet shows the cause and keeps trying. If only some partitions are unreachable, the inlet reads
// the others and stays "receiving". It logs a warning while it is idle.
//
//   - A CloudEvent in either mode is recognised as a repeat by its source and id.
//   - Plain JSON gets the id topic/partition/offset@timestamp. If a producer writes such a record twice, the inlet stores two messages,
//     unless the setting id_header names a header with a better id.
//   - A tombstone (a null value) without CloudEvents headers is ignored, unless an adapter takes it.
//   - Anything else, such as Avro or an empty value, needs an adapter, and is otherwise parked with the reason.
//
// A record key that is not text is written in hexadecimal when it becomes an event key.
//
// # When offsets are reset
//
// An inlet recognises a repeat for delivery.keep plus a day, but a topic may keep its records for longer. So the inlet keeps a floor for
// each partition. The records below the floor are too old to be recognised, or were skipped by "start: latest".
//
//   - If the group's offsets expire or are deleted, or if the setting group changes, the inlet continues at the floor and logs a warning.
//     If it can recognise all records, it continues at the oldest record. After a restore, the inlet thus also reads the records since the
//     backup.
//   - If the broker loses records, or if the offset is beyond the end, the inlet reads the partition again and logs a warning. It skips a
//     record below the floor, unless the record's timestamp is later than the time at which the inlet reached the floor.
//   - If retention deletes unread records, the inlet continues at the oldest remaining record and logs a warning.
//   - If an operator sets the group's offsets, as with "kafka-consumer-groups.sh --reset-offsets", the inlet continues there. It warns if
//     that position is below the floor, because those records have a second effect.
//
// A renamed inlet has no floor. Neither has a topic that was created again, if the broker gives topics an id (Kafka 2.8 and later).
// The inlet reads such a topic from its oldest record, even with "start: latest". That setting applies again if the setting brokers, group
// or topic has changed too.
//
// # Limits
//
//   - Connecting to a broker may take 5 seconds, including TLS. The outlet tries the addresses in the setting brokers in their order, so an
//     address that does not respond delays each new connection by that time.
//   - The setting max_bytes bounds the batch of one partition. A request has a batch for each of the broker's partitions, and
//     max_request_bytes bounds the whole request. Its default, 100 MiB, is that of the broker's socket.request.max.bytes.
//   - An inlet stores up to 512 records at a time. It reads ahead up to 8 MiB from each broker, measured before decompression.
//   - A stopping inlet hands its partitions over at once. If its last commit and its leaving the group take more than 2 seconds, the
//     partitions stay unread until session_timeout has passed.
//   - session_timeout must lie between the broker's group.min.session.timeout.ms (6 seconds by default) and group.max.session.timeout.ms.
//
// # The parts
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
