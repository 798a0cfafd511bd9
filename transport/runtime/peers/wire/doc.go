// Package wire is the protocol between nodes: one framed connection that carries many calls at once. It sends a method name and a body, and
// returns the body of the reply or an error. Package dispatch decides which node to call, encodes the bodies, and retries.
//
// The node that dials makes the calls, and the node that accepts serves them. Two nodes that call each other have two connections. That
// costs one more socket for each pair of nodes, but a go-away then ends the calls of exactly one direction.
//
// # The path of a call
//
//  1. [Dial] connects and exchanges hellos (hello.go). On the other node, the [Server] accepts and authenticates the connection
//     (accept.go), and creates a serverConn for it.
//  2. [Conn.Call] encodes the header (header.go), adds the call to the callTable, passes the frame to the frameWriter (writer.go),
//     and waits.
//  3. serverConn.readLoop reads the frame (frame.go), checks the [Limits], and submits a callTask to the callExecutor.
//  4. A worker of the executor runs the [Handler], and passes the reply or error to the frameWriter of that side.
//  5. Conn.readLoop (conn_read.go) takes the call out of the table and wakes Conn.Call, which decodes the reply.
//
// Both ends embed a framedConn, which holds the reader and the writer and detects a dead peer. If the connection ends first, the call
// fails with a [NotSentError] if it has certainly not run, and otherwise with a [LostError].
//
// The remaining sections specify the format.
//
// # Opening
//
// The dialer sends the eight bytes "HOLON/1\n" and a hello frame. The acceptor responds with the same eight bytes and its own hello
// frame. To refuse the dialer, it sends an error frame with id 0 in place of the hello, and closes the connection. A connection that
// begins with other bytes is passed on unchanged to ServerParams.Other, or refused. One that begins with "HOLON/" and then differs
// uses another major version of the format, and is refused in this version. Therefore the eight bytes, the layout of a frame and the
// layout of an error frame must never change.
//
// Nothing else is sent until both hellos have been read. A hello contains the oldest and newest protocol version that the node
// supports, its cluster, name, boot and release, and the major version and methods of each module. A module may appear with several
// major versions, the oldest first. The nodes use the newest protocol version that both support, and refuse the connection if there
// is none. The dialer also closes the connection if it has reached another node or boot than it expected. A hello is sent only once
// per connection, so a node whose methods change makes its peers reconnect (see Ending).
//
// # Frames
//
//	length u32 | kind u8 | id u64 | payload of length bytes
//
// Numbers are big endian. A payload has at most 65536 bytes, or 262144 in a hello. These are the kinds, with their payloads:
//
//	  1 hello         fields, see below                     both ways, once
//	  2 call          last piece of a call's message        dialer to acceptor
//	  3 reply         last piece of a reply's message       acceptor to dialer
//	  4 error         fields, see below                     acceptor to dialer; id 0 concerns the connection
//	  5 chunk         total u32, a piece of a message       both ways
//	  6 cancel        none                                  dialer to acceptor
//	  7 go-away       none; id is the last call served      acceptor to dialer
//	  8 go-away-ack   none; the id of the go-away           dialer to acceptor
//	  9 ping          none; id is any number                both ways
//	 10 pong          none; the id of the ping              both ways
//	129 report        measurements of a call, see below     acceptor to dialer
//
// A receiver skips an unknown kind of 128 or more, so that a newer release can add optional frames. It also ignores a payload in a
// frame that should have none. It closes the connection on any other unknown kind, on a frame in the wrong direction, and on any
// other violation of this specification.
//
// # Messages
//
// A call's message consists of the header's length as a varint, the header, and the body. A reply's message is just its body. A
// message has at most 4194304 bytes.
//
// A message that does not fit in one frame is sent as chunk frames with the call's id. Each chunk contains the message's total
// length and then one piece. A call or reply frame carries the last piece. Frames of other calls may come between the chunks, so that
// a large message does not delay small ones. A sender has at most four chunked messages in progress, so a receiver holds at most
// 16 MiB of partial messages. The sender must end every chunked message: with its last piece, with a cancel (for a call), or with an
// error (for a reply).
//
// Call ids start at 1, and increase in the order of the calls' first frames. A reply or error has the id of its call. The dialer
// skips a response with an unknown id, because the caller may have canceled.
//
// If a call's header has the field "measured", one report may precede the reply or error. This package does not interpret the report.
// It contains the handler's duration in nanoseconds as a varint, and then the handler's own calls, if any, as CBOR (see
// transport/runtime/calls/calltree).
//
// # Fields
//
// Call headers, hellos and errors are sequences of fields:
//
//	tag u8 | length varint | value of length bytes
//
// A receiver skips unknown tags, so fields can be added. An absent field has its zero value. If a field that may not repeat occurs
// twice, the last one counts. Numbers in values are varints.
//
//	call header   1 method, 2 caller, 3 subject, 4 roles (each a length as varint and the text), 5 microseconds left
//	              until the deadline, 6 trace (id 16 bytes, span 8, flags 1), 7 W3C tracestate, 8 idempotent (empty),
//	              9 scopes (like roles), 10 API key's id, 11 a gateway's signature of 3, 4, 9 and 10 (its expiry in
//	              seconds since 1970 as u64, then the signature), 12 the signer's certificates, DER (absent: the dialer's),
//	              13 measured (empty), 14 a brief report is enough (empty), 15 the scope of idempotency keys (the five
//	              u64 of keyscope.Facts, then the key), 16 the caller's fields of the method (JSON), 17 context values
//	              (a URL query of JSON texts), 18 W3C baggage, 19 the origin of the call, and the form and hash of
//	              its request (three u64), then 1 if it reuses its key (u8), then its source (u8): see
//	              package keyscope; 20 the time of the sign-in in seconds since 1970, 21 it had a second factor (empty),
//	              22 the gateway's signature of 20, 21 and all that 11 covers (with the expiry of 11)
//	hello         1 oldest protocol version, 2 cluster, 3 node, 4 boot, 5 module (may repeat; fields: 1 name, 2 major,
//	              3 method, which may repeat), 6 newest protocol version (absent: the oldest), 7 release
//	error         1 code, 2 reason, 3 message, 4 detail (may repeat; length of the name as varint, name, text),
//	              5 not begun (empty): the call was refused before any work was done
//
// A call header has at most 16384 bytes. The time left counts from the arrival of the call's first frame, because the clocks of two
// machines differ. A call with no time left gets an error and is not run.
//
// # Ending
//
// To cancel a call, the dialer sends a cancel frame and stops waiting. The connection stays open.
//
// To end a connection, the acceptor sends a go-away with the id of the last call of which it has read a frame. It serves the calls up
// to that id as usual and drops later ones, which the dialer therefore knows have not run. The dialer acknowledges the go-away, and
// begins no call after that. When the acceptor has the acknowledgement and has written the last response, it closes the connection
// for writing. The dialer closes the connection when it has read everything.
//
// An acceptor that keeps running, and only needs to send a new hello, puts the highest possible id in the go-away. It then serves
// every call that precedes the acknowledgement, and the dialer reconnects.
//
// A side that receives nothing for a while sends a ping. It closes the connection if it then still receives nothing.
package wire
