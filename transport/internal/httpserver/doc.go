// Package httpserver serves the connections of HTTP clients with net/http. It limits how many connections may be open and how slow a
// client may be, and it stops without losing a request. Routes and the format of errors are left to its [Handler]. The package is
// holon's machinery, behind web.Server.
//
// [Server] (server.go) accepts connections through a limitListener (listener.go). Each connection begins as a conn (conn.go,
// http1.go), which serves HTTP/1.1; a bodyFramingScanner (framing.go) protects it against request smuggling. A connection that opens
// with the HTTP/2 preface becomes an http2Conn (http2.go) over an http2Transport (http2transport.go), and each of its requests gets
// an http2ResponseWriter (stream.go).
//
// With either protocol, a request has an [Exchange] (exchange.go), which holds the time that the client has left to send the body and
// to read the response.
package httpserver
