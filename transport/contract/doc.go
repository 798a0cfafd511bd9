// Package contract describes what a module offers to other modules. It is for module authors, and it only describes: transport/rpc
// carries the calls, transport/events delivers the events, and transport/web serves HTTP.
//
//   - A [Contract] lists a module's methods and topics. holon/cmd/generate writes its [Method] variables.
//   - A [Topic] declares a kind of event, and a [Subscriber] declares a consumer of topics.
//   - [PrincipalOf] returns the user on whose behalf a request is made.
//   - [Once] is an idempotency key.
//   - [PageLimit], [EncodeCursor] and [DecodeCursor] help to return a list in pages.
//
// docs/modules.md shows these in use, and docs/reference.md lists the names that an author needs. The other names are for the kernel,
// such as [Journal] and [Tree], which record the calls of a request.
package contract
