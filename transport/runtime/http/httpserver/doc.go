// Package httpserver serves the connections of HTTP clients with net/http. It limits how many connections may be open and how slow a
// client may be, and it stops without losing a request. Routes and the format of errors are left to its [Handler]. The package is
// holon's machinery, behind httpapi.Server.
//
// # Connections
//
// [Server] (server.go) accepts connections through a limitListener (listener.go), which counts them and puts TLS below net/http. Each
// connection begins as a conn (conn.go, http1.go), which serves HTTP/1.1. A connection that opens with the HTTP/2 preface goes to a
// second http.Server, which has no deadlines of its own. It becomes an http2Conn (http2.go) over an http2Transport (http2transport.go),
// and each of its requests gets an http2ResponseWriter (stream.go).
//
// With either protocol, a request has an [Exchange] (exchange.go), which holds the time that the client has left to send the body and to
// read the response. That time shrinks only while the server waits for the client. The protocols differ in these ways:
//   - An HTTP/1.1 connection reuses one Exchange. With HTTP/2, each stream has its own.
//   - With HTTP/1.1, the deadlines of the socket stop a slow client. With HTTP/2 a stallTimer does, which runs only while a read or a
//     write is blocked.
//   - Against request smuggling, a bodyFramingScanner (framing.go) scans the raw HTTP/1.1 headers. For HTTP/2, validateHTTP2Head refuses
//     the requests that an HTTP/1.1 parser would refuse.
//   - A draining server sends "Connection: close" with HTTP/1.1, and GOAWAY with HTTP/2.
//
// An HTTP/1.1 response that begins during an upload ends its connection, because net/http cannot safely reuse the connection (see
// [Exchange.EnableDuplex]). The cost is that the client has to connect again.
//
// # HTTP/2
//
// Browsers open at most six HTTP/1.1 connections to a host, so six tabs with an event stream would freeze a site. A gateway that has its
// own certificates has no proxy in front that could help, so the server speaks HTTP/2 itself. The cost is that two protocols must be kept
// within the same limits. The flow-control windows have a fixed size, which bounds the memory of a connection but also the speed of an
// upload from far away. A WebSocket still needs its own HTTP/1.1 connection.
//
// net/http implements the protocol. The http2Transport follows the frames in both directions, for three things that net/http has no
// setting for:
//   - Headers that have begun to arrive must end in time.
//   - net/http sends the last 4 KiB of a response after the handler has returned, without a deadline. The http2Transport therefore tracks
//     the client's windows. If they are too small for the response, the stream flushes under its stallTimer. Otherwise the stream does
//     not flush, which saves a frame.
//   - net/http's GOAWAY drops the requests that are already on their way. The http2Transport therefore first sends a GOAWAY that names
//     the highest possible stream. net/http's GOAWAY follows after Limits.IdleGrace, which is one second by default. Go's client may
//     still give up on a request that it has not sent yet, if the request has a body and no GetBody.
package httpserver
