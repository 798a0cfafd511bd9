// Package eventbridge lets outlets send events to an event bus of Amazon EventBridge. A program enables it by listing [Kind] in
// cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// holon creates no bus. A bus of another account must be given by its ARN.
//
// # Credentials
//
// If the settings have no access key, the AWS SDK looks for credentials when the first event is sent. The SDK tries its variables, a web
// identity, the profile, the container's role and the machine's role. Files with an access key are read again while the node runs. The
// variables HTTPS_PROXY, NO_PROXY and AWS_CA_BUNDLE apply.
//
// # What a rule sees
//
//	{
//	  "source": "holon/order",
//	  "detail-type": "order.created",
//	  "time": "2026-01-02T03:04:05Z",
//	  "detail": {
//	    "id": "ID", "source": "holon/order", "specversion": "1.0", "subject": "KEY", "keyversion": "1",
//	    "type": "order.created", "data": {}
//	  }
//	}
//
// The member detail is the whole CloudEvent. Only detail.id identifies a repeat, because EventBridge's own id is new for each attempt. The
// event's traceparent also becomes the X-Ray trace header.
//
// # Failures
//
//   - After a failed connection, a timeout, throttling or an internal error, the events wait and no attempt is counted.
//   - The events also wait if credentials are missing or wrong, if access is denied, if the source or detail type is not allowed, or if the
//     error code is unknown.
//   - The outlet calls DescribeEventBus before its first event, and again when check_bus_every has passed. If the bus is missing or the
//     call is not permitted, the events wait.
//   - If DescribeEventBus fails in another way, such as by throttling, the outlet logs a warning and keeps sending. It repeats the call
//     within 30 seconds. The events wait only if the outlet has not seen the bus in the last check_bus_every plus 5 minutes.
//   - After MalformedDetail, InvalidArgument, RedactionFailure or ValidationException, the event is retried, and parked after the last
//     attempt.
//   - An entry of 1 MiB or more is parked at once, and never sent. Its size is that of the detail, the source and the detail type, plus 14
//     bytes for the time.
//
// Each entry of a call has its own result. If a whole call is invalid, the outlet sends its entries one by one to find the bad entry. The
// SDK's own retries are off, because the relay retries and reports the fault meanwhile.
//
// EventBridge itself drops an event that matches no rule, or that a rule's target keeps refusing. The outlet cannot detect that.
//
// # Limits
//
//   - A call of PutEvents has up to 10 entries and 256,000 bytes. A larger entry is sent alone.
//   - The setting concurrency is at most 512. Beyond the account's quota of calls in the region, the outlet slows down.
//   - Connecting may take 10 seconds, and so may the TLS handshake.
//
// # The parts
//
// The sender (sender.go) converts events to entries (entry.go) and sends them with concurrent calls of PutEvents. Before each batch it gets
// a client with current credentials (client.go), and makes sure that the bus exists (bus.go).
package eventbridge
