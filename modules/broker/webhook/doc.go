// Package webhook lets outlets send events as HTTP requests, and inlets receive such requests. The requests are signed as Standard Webhooks
// (standardwebhooks.com) specifies. A program enables the package by listing [Kind] in cmd.Program.Brokers. docs/brokers.md shows the
// setup, and "holon config reference" prints the settings.
//
// A secret is "whsec_" followed by at least 24 bytes in base64. If there are several secrets, an outlet signs with all of them, and an
// inlet accepts any of them.
//
// # What an outlet sends
//
//	POST /hooks HTTP/1.1
//	Content-Type: application/cloudevents+json
//	Webhook-Id: ID
//	Webhook-Timestamp: 1767323045
//	Webhook-Signature: v1,SIGNATURE
//
//	{"id":"ID","source":"holon/order","specversion":"1.0","subject":"KEY","type":"order.confirmed",…,"data":{…}}
//
// SIGNATURE is the HMAC-SHA256 of ID.TIMESTAMP.BODY, in base64. The signing key is the secret without "whsec_", decoded from base64.
// Several signatures are separated by spaces. A receiver should accept the request if one signature matches and the timestamp is recent.
//
// Webhook-Id is the event's id at each attempt. A replay has ID_REPLAYID there, so that the receiver does not drop it. The id inside the
// CloudEvent never changes.
//
// In binary mode, the body is the data alone, as application/json. The attributes are percent-encoded headers such as ce-type, which the
// signature does not cover.
//
// The outlet sends the next event of an event key after the response to the previous event. A request ends after the setting timeout, or
// after delivery.timeout if that is shorter. The outlet then sends the event again, while the receiver may still be working on the first
// request.
//
// The outlet does not connect to link-local, multicast or unspecified addresses, whatever a name resolves to. Private addresses are
// allowed. With the setting proxy, the proxy resolves the name and has to make this check. Certificates are always verified, even with the
// setting insecure. Logs and commands show at most the scheme and the host of the URL.
//
// # What a response means
//
//   - 2xx: the event is delivered.
//   - 3xx, 401, 402, 403, 404, 405, 407, 408, 414, 415, 421, 425, 426, 429, 5xx, a timeout or no connection: the event waits, and no
//     attempt is counted. A Retry-After header, in seconds or as a date, pauses the outlet for up to an hour. After that header or a 429,
//     the outlet also slows down.
//   - 410: the event waits, and the outlet tries again after an hour.
//   - 413: the event is parked at once.
//   - Any other 4xx, such as 400, 409 or 422: the event is retried, and parked after the last attempt.
//
// After a response that makes an event wait, the rest of the batch is not sent. The exception is a 500 without Retry-After, which may
// concern only one event. The reason in "holon events ls" has the status, and up to 200 bytes of the body's first line.
//
// # What an inlet accepts
//
// A request needs the headers webhook-id, webhook-timestamp and webhook-signature, or the same three with the prefix "svix-". Its body is a
// structured CloudEvent or any other JSON. A body that is not a CloudEvent becomes the payload as a whole. So if the sender posts
// {"type":…,"data":{…}}, the topic's Go type needs a field for data. The inlet's setting types matches the body's member "type".
//
// The inlet recognises a repeat by the source and id of a structured CloudEvent, or else by webhook-id. It responds as follows:
//
//   - 202: the message is stored. A bad message gets 202 too, and is parked.
//   - 401: no signature matches, or the timestamp is more than 5 minutes from the node's clock.
//   - 413: the request has more than 512 KiB.
//   - 429, 503 or 507: the sender must send the message again. While secret_file cannot be read, all requests get 503 and the inlet is
//     "failing".
//
// Asymmetric signatures (v1a), the header webhook-challenge and batches of CloudEvents are not supported. Stripe's signatures are not
// supported either, although Stripe's secrets also begin with "whsec_".
//
// # Binary mode at an inlet
//
// By default, an inlet takes a message's id, type and event key only from the signed parts of the request. Otherwise a copy of the request
// with other headers would have another effect. The cost is that CloudEvents' binary mode needs the setting trust_headers, and that its
// sender must use the same webhook-id for each attempt.
//
// With trust_headers, the inlet takes the type and the event key from the "ce-" headers, but still recognises a repeat by webhook-id. A
// copy with forged headers thus takes effect only if it arrives first, or if the original was ignored or had an unknown type.
//
// # Limits
//
// An outlet allows 10 seconds for connecting, and 10 seconds for the TLS handshake. It reads at most 64 KiB of a response's headers, and 64
// KiB of its body. The setting concurrency is at most 512.
//
// # The parts
//
// The sender (sender.go) posts each event, and response.go decides what a failed request means for it. The hook (hook.go) verifies incoming
// requests.
package webhook
