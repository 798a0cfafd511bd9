package httpserver

import (
	"bytes"
	"net/http"
)

// bodyFramingScanner scans the raw headers of an HTTP/1.1 request for Content-Length and Transfer-Encoding. A request with both can
// smuggle another request past a proxy that uses the other header. net/http uses Transfer-Encoding and removes Content-Length, so only
// the raw bytes show the conflict. The scan may continue beyond the headers, but never ends before them.
type bodyFramingScanner struct {
	// prefix holds the first bytes of the current header line, and length is the line's length so far.
	prefix [len("transfer-encoding:")]byte
	length int
	// hasContent is true if the current line has bytes other than carriage returns.
	hasContent bool

	hasContentLength, hasTransferEncoding bool
	// started is true once the request's first line has been seen; empty lines before it do not count. complete is true after the last
	// header.
	started, complete bool
	// pipelined is true if a part of the request was read together with the previous request, and was therefore not scanned.
	pipelined bool
}

// scan looks for Content-Length and Transfer-Encoding in the next bytes of a request. It ignores the bytes after the headers.
func (f *bodyFramingScanner) scan(p []byte) {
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

// endLine examines the header line that has just ended, and detects the end of the headers.
func (f *bodyFramingScanner) endLine() {
	line := f.prefix[:min(f.length, len(f.prefix))]
	switch {
	case !f.hasContent:
		// An empty line ends the headers, unless it comes before the request, where net/http skips it. A line with one carriage return
		// counts as empty. net/http refuses a line with more.
		f.complete = f.started && len(line) <= 1
	case bytes.EqualFold(line, []byte("transfer-encoding:")):
		f.hasTransferEncoding = true
	case bytes.EqualFold(line[:min(len(line), len("content-length:"))], []byte("content-length:")):
		f.hasContentLength = true
	}
	f.started = f.started || f.hasContent
	f.length, f.hasContent = 0, false
}

// These texts form the error response for a request with an unsupported HTTP version.
const (
	unsupportedVersionDetail = "this version of HTTP is not supported"
	unsupportedVersionHint   = "send HTTP/1.1"
)

// validate prevents request smuggling: it returns a refusal if the end of a request's body is ambiguous, and nil otherwise. It also
// refuses the HTTP/2 preface, which net/http passes to handlers as a request.
//
// A pipelined request must not be chunked. Its headers were not scanned, so it could have both Content-Length and Transfer-Encoding.
// With only a Content-Length, net/http and a proxy agree. In practice only proxies pipeline requests, and they are the targets of
// smuggling. Closing the connection after the response would be too late, because the body may have swallowed another client's
// request.
//
// HTTP/1.0 has no chunks: net/http would ignore Transfer-Encoding and parse the body as the next request.
func (f *bodyFramingScanner) validate(r *http.Request) *Refusal {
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
