// Package webhook lets outlets send events as HTTP requests, and inlets receive such requests. The requests are signed as Standard Webhooks
// (standardwebhooks.com) specifies. An inlet can instead verify the signatures of Stripe, GitHub or Shopify. A program enables the package
// by listing [Kind] in cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// An outlet's secret is "whsec_" followed by at least 24 bytes in base64. If there are several secrets, an outlet signs with all of them,
// and an inlet accepts any of them.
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
// The sender chooses an inlet's secret, so the inlet takes it in these forms:
//
//   - "whsec_" followed by base64 of any length. The key is the decoded base64, or the whole text, as for some of Polar's secrets.
//   - The same with "v1," before it, as Supabase shows it.
//   - Other text of at least 16 characters, without commas and spaces. The text itself is the key, as for Polar's polar_whs_ secrets.
//     Give any other plain secret as "whsec_" followed by its base64.
//
// A request needs the headers webhook-id, webhook-timestamp and webhook-signature, or the same three with the prefix "svix-". Its body is a
// structured CloudEvent or any other JSON. A body that is not a CloudEvent becomes the payload as a whole. So if the sender posts
// {"type":…,"data":{…}}, the topic's Go type needs a field for data. The inlet's setting types matches the body's member "type".
//
// The inlet recognises a repeat by the source and id of a structured CloudEvent, or else by webhook-id. It responds as follows:
//
//   - 202, with the body {}: the message is stored. A bad message gets 202 too, and is parked.
//   - 401: no signature matches, or the timestamp is more than 5 minutes from the node's clock.
//   - 413: the data exceeds the inlet's max_bytes, or the request exceeds the limit in docs/limits.md. Nothing is stored.
//   - 429, 503 or 507: the sender must send the message again. While secret_file cannot be read, all requests get 503 and the inlet is
//     "failing".
//
// Asymmetric signatures (v1a), the header webhook-challenge and batches of CloudEvents are not supported.
//
// # Stripe, GitHub and Shopify
//
// The setting sender selects one of these. The inlet responds as above, and the payload is the whole body. The message's attribute source
// is the value of sender. A request without an id or a type gets 401. None of this has run against the real services.
//
// For stripe, the secret is the endpoint's signing secret, with its "whsec_". One v1 signature in Stripe-Signature must match, and its
// timestamp must be within 5 minutes of the node's clock. The attributes id and type come from the body, for snapshot events and for thin
// events. A thin event only names its object, so the handler must fetch the object from Stripe.
//
// For github, the secret is a whole line, with its commas and spaces. X-Hub-Signature-256 must match; the older X-Hub-Signature is not
// accepted. The body may be JSON, or a form with the field payload. A ping is verified and then ignored. The attributes are:
//
//	id              X-GitHub-Delivery, which a redelivery repeats
//	type            X-GitHub-Event, such as pull_request; the action is in the body
//	hookid          X-GitHub-Hook-ID
//	targettype      X-GitHub-Hook-Installation-Target-Type
//	targetid        X-GitHub-Hook-Installation-Target-ID
//	enterprisehost  X-GitHub-Enterprise-Host
//
// For shopify, the secret is the app's client secret, or the one that a shop's settings show for its webhooks. X-Shopify-Hmac-Sha256 must
// match. Webhooks in XML are parked, and Shopify's "Events" deliveries, whose headers lack the "X-", get 401. The attributes are:
//
//	id            X-Shopify-Webhook-Id
//	type          X-Shopify-Topic, such as orders/create
//	time          X-Shopify-Triggered-At
//	shopdomain    X-Shopify-Shop-Domain
//	apiversion    X-Shopify-API-Version
//	eventid       X-Shopify-Event-Id, which all webhooks of one action in the shop share
//	subscription  X-Shopify-Name
//	test          X-Shopify-Test
//
// GitHub and Shopify sign only the body. So anyone who has seen a request can send its body again at any time, with other attributes. The
// inlet still recognises a repeat by the unsigned id, because two events may have the same body.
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
// requests, and vendors.go those of Stripe, GitHub and Shopify. secrets.go turns secrets into keys.
package webhook
