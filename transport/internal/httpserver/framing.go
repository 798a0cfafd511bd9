package httpserver

import (
	"bytes"
	"net/http"
)

// framingScanner is how a request says where its body ends. One that says it twice is how requests are smuggled past a proxy
// that believes the other one: net/http believes Transfer-Encoding and forgets that there was a Content-Length, so
// this looks at what arrives. It may go on for longer than the headers, and never ends before them.
type framingScanner struct {
	// prefix is the beginning of the header line that is arriving, length is how much of the line there is.
	prefix [len("transfer-encoding:")]byte
	length int
	// hasContent says that there is more in the line than carriage returns.
	hasContent bool

	hasContentLength, hasTransferEncoding bool
	// started says that a line has passed, for there may be empty ones before the first; whole, that all headers have.
	started, complete bool
	// pipelined requests came together with the one before, in whole or in part, and were not looked at.
	pipelined bool
}

// scan reads on. What follows the headers is none of its business.
func (f *framingScanner) scan(p []byte) {
	for !f.complete && len(p) > 0 {
		end := bytes.IndexByte(p, '\n')
		part := p
		if end >= 0 {
			part = p[:end]
		}
		if f.length < len(f.prefix) {
			copy(f.prefix[f.length:], part)
		}
		f.length += len(part)
		f.hasContent = f.hasContent || len(bytes.TrimLeft(part, "\r")) > 0
		if end < 0 {
			return
		}
		f.endLine()
		p = p[end+1:]
	}
}

// endLine takes a line that is there.
func (f *framingScanner) endLine() {
	line := f.prefix[:min(f.length, len(f.prefix))]
	switch {
	case !f.hasContent:
		// net/http passes over carriage returns before a request. Within one it takes a single one for the end of the
		// headers and refuses more.
		f.complete = f.started && len(line) <= 1
	case bytes.EqualFold(line, []byte("transfer-encoding:")):
		f.hasTransferEncoding = true
	case bytes.EqualFold(line[:min(len(line), len("content-length:"))], []byte("content-length:")):
		f.hasContentLength = true
	}
	f.started = f.started || f.hasContent
	f.length, f.hasContent = 0, false
}

// What is said of a request that is no HTTP/1.1.
const (
	unsupportedVersionDetail = "this version of HTTP is not supported"
	unsupportedVersionHint   = "send HTTP/1.1"
)

// validate returns what is wrong with the way in which a request says where its body ends, nil for nothing. net/http leaves it
// to handlers to refuse a client that begins to speak HTTP/2 without having asked.
//
// One that came together with the request before it has not been looked at, so it could say it twice. Nobody but a proxy
// that sends requests ahead makes that, which is just who could be deceived, and closing the connection behind the answer
// would be too late: the body may have swallowed what another client sent. So it may not be chunked; with a length alone
// net/http and the proxy agree. HTTP/1.0 has no chunks: net/http would pass over the header and take the body for the
// next request.
func (f *framingScanner) validate(r *http.Request) *Refusal {
	beforeHTTP11 := !r.ProtoAtLeast(1, 1)
	switch {
	case r.ProtoMajor > 1:
		return malformedRequest(unsupportedVersionDetail, unsupportedVersionHint)
	case f.hasContentLength && f.hasTransferEncoding:
		return malformedRequest("the request has both Content-Length and Transfer-Encoding", "")
	case f.hasTransferEncoding && beforeHTTP11:
		return malformedRequest("an HTTP/1.0 request cannot have Transfer-Encoding", "")
	case f.pipelined && (beforeHTTP11 || len(r.TransferEncoding) > 0):
		return malformedRequest("a request of HTTP/1.0 or with Transfer-Encoding arrived before the response to the previous request",
			"wait for the response, or send a Content-Length by HTTP/1.1")
	default:
		return nil
	}
}
