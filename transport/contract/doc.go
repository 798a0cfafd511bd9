// Package contract describes what a module offers to other modules. It is for module authors, and it only describes: transport/rpc
// carries the calls, transport/events delivers the events, and transport/web serves HTTP.
//
//   - A [Contract] lists a module's methods and topics. holon/cmd/generate writes its [Method] variables.
//   - A [Caller] is the source of a call: a module, [Gateway] for a route, or [Node] for a command.
//   - A [Topic] declares a kind of event, and [Topic.Fact] makes an event to publish. [AnyTopic] is the element type of lists of topics. A
//     module handles a topic's events with modules.On or modules.Job.
//   - [PrincipalOf] returns the [Principal]: the user on whose behalf a request is made. [Principal.Anonymous], [Principal.Admin],
//     [Principal.External] and [Principal.Module] tell the kinds of principals apart. [RoleAdmin] is the role of admins.
//   - A [ContextValue], such as a tenant, travels with a request through calls and events.
//   - [Once] is an idempotency key.
//   - A [List] turns a [PageRequest] and a query into a [Page]. [PageLimit], [EncodeCursor] and [DecodeCursor] are its parts.
//
// docs/modules.md shows how to write a contract, and docs/events.md how to use topics.
package contract
