package http2_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
)

// outcome is how the gateway must treat a request.
type outcome int

const (
	// refused means that the client gets a 4xx status or a reset, and the service gets no complete request.
	refused outcome = iota
	// admitted means that the service gets one complete request, and the client gets its response.
	admitted
	// refusedOrSanitized means that the gateway may refuse the request, or forward it without the invalid part.
	refusedOrSanitized
	// faultAfterBody means that the invalid part follows a complete body. The service may get that request, even if the client gets an
	// error.
	faultAfterBody
)

// smugglingCase describes one HTTP/2 stream and its expected outcome. The stream ends with its last frame, or with reset if that is
// set.
type smugglingCase struct {
	name     string
	want     outcome
	headers  headerFields
	data     []string
	trailers headerFields
	reset    *http2.ErrCode
	// body is the body that the service must receive, if the request is forwarded.
	body string
}

const (
	testHost = "shop" + testDomain
	// smuggledRequest is the request that the cases try to hide inside another.
	smuggledRequest = "GET /smuggled HTTP/1.1\r\nHost: " + testHost + "\r\n\r\n"
	// forgedMarker is a text that must not reach the service in a request line, a header or a trailer.
	forgedMarker = "forged"
)

// smugglingCases returns all cases, with path as the request path.
func smugglingCases(path string) []smugglingCase {
	get := headerFields{":method", "GET", ":scheme", "https", ":authority", testHost, ":path", path}
	post := get.set(":method", "POST")
	return slices.Concat(contentLengthCases(get, post), connectionHeaderCases(get, post), badCharacterCases(get), pseudoHeaderCases(get, path), trailerCases(post), ambiguousNameCases(get, post), resetCases(post))
}

func contentLengthCases(get, post headerFields) []smugglingCase {
	sized := func(f headerFields, lengths ...string) headerFields {
		for _, n := range lengths {
			f = f.add("content-length", n)
		}
		return f
	}
	size, large, chunks := strconv.Itoa(len(smuggledRequest)), strings.Repeat("x", 10_000), "0\r\n\r\n"+smuggledRequest
	all := []smugglingCase{
		{name: "a request as the body", want: admitted, headers: sized(post, size), data: []string{smuggledRequest}, body: smuggledRequest},
		{name: "a last chunk in a body without a length", want: admitted, headers: post, data: []string{chunks}, body: chunks},
		{name: "an empty DATA frame within the body", want: admitted, headers: post, data: []string{"a", "", smuggledRequest}, body: "a" + smuggledRequest},
		{name: "an empty body without a length", want: admitted, headers: post, data: []string{""}},
		{name: "length 0 and an empty DATA frame", want: admitted, headers: sized(post, "0"), data: []string{""}},
		{name: "a large body", want: admitted, headers: sized(post, "20000"), data: []string{large, large}, body: large + large},
		{name: "length 0 and a body", want: faultAfterBody, headers: sized(post, "0"), data: []string{smuggledRequest}},
		{name: "a frame beyond the length", want: faultAfterBody, headers: sized(post, "5"), data: []string{"hello", smuggledRequest}, body: "hello"},
		{name: "a frame beyond a large length", want: faultAfterBody, headers: sized(post, "20000"), data: []string{large, large, smuggledRequest}, body: large + large},
		{name: "a frame across the length", headers: sized(post, "5"), data: []string{"hello" + smuggledRequest}},
		{name: "a body shorter than the length", headers: sized(post, "500"), data: []string{"hello"}},
		{name: "a body shorter than a large length", headers: sized(post, "100000"), data: []string{large}},
		{name: "a length and an empty DATA frame", headers: sized(post, "500"), data: []string{""}},
		{name: "a length and no DATA frame", headers: sized(post, "500")},
		{name: "two lengths, the first right", headers: sized(post, size, "0"), data: []string{smuggledRequest}},
		{name: "two lengths, the second right", headers: sized(post, "0", size), data: []string{smuggledRequest}},
		{name: "the same length twice", want: refusedOrSanitized, headers: sized(post, size, size), data: []string{smuggledRequest}, body: smuggledRequest},
		{name: "a length with zeros in front", want: refusedOrSanitized, headers: sized(post, "005"), data: []string{"hello"}, body: "hello"},
	}
	for _, n := range []string{"", "-1", "+5", "0x5", "5e0", "5,5", "5 5", "five", "18446744073709551621"} {
		all = append(all, smugglingCase{name: fmt.Sprintf("length %q", n), headers: sized(post, n), data: []string{"hello"}})
	}
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "DELETE"} {
		f := get.set(":method", method)
		all = append(all,
			smugglingCase{name: method + " with a body", want: refusedOrSanitized, headers: sized(f, size), data: []string{smuggledRequest}, body: smuggledRequest},
			smugglingCase{name: method + " with a body without a length", want: refusedOrSanitized, headers: f, data: []string{smuggledRequest}, body: smuggledRequest},
			smugglingCase{name: method + " with length 0 and a body", want: faultAfterBody, headers: sized(f, "0"), data: []string{smuggledRequest}},
			smugglingCase{name: method + " with a length and no body", headers: sized(f, "500")})
	}
	return all
}

func connectionHeaderCases(get, post headerFields) (all []smugglingCase) {
	chunks := "0\r\n\r\n" + smuggledRequest
	for _, encoding := range []string{"chunked", "Chunked", " chunked", "identity", "gzip, chunked"} {
		f := post.add("transfer-encoding", encoding)
		all = append(all,
			smugglingCase{name: fmt.Sprintf("transfer-encoding %q", encoding), headers: f, data: []string{chunks}},
			smugglingCase{name: fmt.Sprintf("transfer-encoding %q and a length", encoding), headers: f.add("content-length", strconv.Itoa(len(chunks))), data: []string{chunks}})
	}
	for _, f := range []headerFields{
		{"connection", "close"}, {"connection", "content-length"}, {"connection", "x-forwarded-for"}, {"keep-alive", "timeout=5"},
		{"proxy-connection", "keep-alive"}, {"upgrade", "h2c"}, {"connection", "upgrade", "upgrade", "websocket"}, {"te", "chunked"}, {"te", "trailers, chunked"},
	} {
		all = append(all, smugglingCase{name: fmt.Sprintf("%q", f), headers: get.add(f...)})
	}
	return append(all,
		smugglingCase{name: "te: trailers", want: admitted, headers: get.add("te", "trailers")},
		smugglingCase{name: "expect: 100-continue", want: admitted, headers: post.add("expect", "100-continue"), data: []string{smuggledRequest}, body: smuggledRequest})
}

func badCharacterCases(get headerFields) (all []smugglingCase) {
	for _, c := range []string{"\r\n", "\r", "\n", "\x00", " ", "\t", ":", "\x7f"} {
		line := c + "x-" + forgedMarker + ": 1"
		add := func(place string, f headerFields) {
			all = append(all, smugglingCase{name: fmt.Sprintf("%q in %s", c, place), headers: f})
		}
		add("a name", get.add("x"+c+forgedMarker, "1"))
		add("front of a name", get.add(c+"transfer-encoding", "chunked"))
		add("the end of a name", get.add("transfer-encoding"+c, "chunked"))
		add(":method", get.set(":method", "GET"+c+"/"+forgedMarker))
		add(":scheme", get.set(":scheme", "https"+c+forgedMarker))
		add(":authority", get.set(":authority", testHost+line))
		add("host", get.without(":authority").add("host", testHost+line))
		if !strings.ContainsAny(c, " \t:") {
			add("a value", get.add("x-note", "a"+line))
			add("a cookie", get.add("cookie", "a=1", "cookie", "b=2"+line))
		}
	}
	return append(all,
		smugglingCase{name: "a name in upper case", headers: get.add("Transfer-Encoding", "chunked")},
		smugglingCase{name: "a name that folds to ASCII", headers: get.add("transfer-encoding", "chun\u212aed", "tran\u017ffer-encoding", "chunked")},
		smugglingCase{name: "an empty name", headers: get.add("", forgedMarker)},
		smugglingCase{name: "a request in a value", headers: get.add("x-note", "a\r\n\r\n"+smuggledRequest)},
		smugglingCase{name: "blanks around a value", want: refusedOrSanitized, headers: get.add("x-note", " \ta\t ")})
}

func pseudoHeaderCases(get headerFields, path string) []smugglingCase {
	connect := headerFields{":method", "CONNECT", ":authority", testHost + ":443"}
	all := []smugglingCase{
		{name: "an ordinary GET", want: admitted, headers: get},
		{name: "host alone", want: admitted, headers: get.without(":authority").add("host", testHost)},
		{name: "host equal to :authority", want: admitted, headers: get.add("host", testHost)},
		{name: "host against :authority", want: refusedOrSanitized, headers: get.add("host", forgedMarker+testDomain)},
		{name: "host twice", want: refusedOrSanitized, headers: get.without(":authority").add("host", testHost, "host", forgedMarker+testDomain)},
		{name: "a user in :authority", headers: get.set(":authority", forgedMarker+"@"+testHost)},
		{name: "a path in :authority", headers: get.set(":authority", testHost+"/"+forgedMarker)},
		{name: "a request line in :method", headers: get.set(":method", "GET /"+forgedMarker+" HTTP/1.1")},
		{name: "a URL in :scheme", headers: get.set(":scheme", "https://"+forgedMarker+testDomain+"/?")},
		{name: "the other :scheme", want: refusedOrSanitized, headers: get.set(":scheme", "http")},
		{name: "an absolute :path", want: refusedOrSanitized, headers: get.set(":path", "http://"+forgedMarker+testDomain+path)},
		{name: "a space in the path", want: refusedOrSanitized, headers: get.set(":path", path+" HTTP/1.1")},
		{name: "a space in the query", want: refusedOrSanitized, headers: get.set(":path", path+"?a HTTP/1.1")},
		{name: "an escaped line end in :path", want: refusedOrSanitized, headers: get.set(":path", path+"%0d%0a?%0d%0a")},
		{name: "a pseudo-header after a header", headers: get.without(":path").add("x-note", "a", ":path", path)},
		{name: "an unknown pseudo-header", headers: get.add(":"+forgedMarker, "1")},
		{name: "CONNECT", headers: connect, data: []string{smuggledRequest}},
		{name: "CONNECT with a path", headers: get.set(":method", "CONNECT"), data: []string{smuggledRequest}},
		{name: "CONNECT with :protocol", headers: get.set(":method", "CONNECT").add(":protocol", "websocket"), data: []string{smuggledRequest}},
	}
	for _, target := range []string{"", "*", path[1:], "http:" + forgedMarker, path + "\t" + forgedMarker, path + "\x00", path + "?\r", path + " HTTP/1.1\r\nHost: x\r\n\r\n" + smuggledRequest} {
		all = append(all, smugglingCase{name: fmt.Sprintf(":path %q", target), headers: get.set(":path", target)})
	}
	for pair := range slices.Chunk(get, 2) {
		all = append(all, smugglingCase{name: pair[0] + " twice", headers: get.add(pair...)})
		if pair[0] != ":authority" {
			all = append(all, smugglingCase{name: "no " + pair[0], headers: get.without(pair[0])})
		}
	}
	return all
}

func trailerCases(post headerFields) (all []smugglingCase) {
	for _, f := range []headerFields{
		{"x-" + forgedMarker, "1"}, {"x-holon-subject", forgedMarker}, {"host", forgedMarker}, {"content-length", "0"}, {"transfer-encoding", "chunked"},
		{":path", "/" + forgedMarker}, {"x-note", forgedMarker + "\r\n\r\n" + smuggledRequest},
	} {
		name, hello := fmt.Sprintf("trailer %q", f), []string{"hello"}
		all = append(all,
			smugglingCase{name: name, want: refusedOrSanitized, headers: post, data: hello, trailers: f, body: "hello"},
			smugglingCase{name: name + ", announced", want: refusedOrSanitized, headers: post.add("trailer", f[0]), data: hello, trailers: f, body: "hello"},
			smugglingCase{name: name + ", with a length", want: faultAfterBody, headers: post.add("trailer", f[0], "content-length", "5"), data: hello, trailers: f, body: "hello"})
	}
	return append(all, smugglingCase{name: "a trailer before the length is reached", headers: post.add("content-length", "500"), data: []string{"hello"}, trailers: headerFields{"x-note", "a"}})
}

// ambiguousNameCases uses header names that CGI and similar servers confuse with other names, such as x_real_ip.
func ambiguousNameCases(get, post headerFields) (all []smugglingCase) {
	for _, name := range []string{"x-holon-subject", "x_holon_subject", "x-holon_roles", "x.holon.subject", "x-forwarded-for", "x_forwarded_for", "x_forwarded-host", "x_real_ip"} {
		all = append(all, smugglingCase{name: name, want: refusedOrSanitized, headers: get.add(name, forgedMarker)})
	}
	chunks := "0\r\n\r\n" + smuggledRequest
	for _, f := range []headerFields{{"transfer_encoding", "chunked"}, {"transfer.encoding", "chunked"}, {"content_length", "0"}, {"content.length", "0"}} {
		all = append(all, smugglingCase{name: f[0], want: refusedOrSanitized, headers: post.add("content-length", strconv.Itoa(len(chunks))).add(f...), data: []string{chunks}, body: chunks})
	}
	return all
}

// resetCases resets streams in the middle of the body. The service must not read the next request as the rest of that body.
func resetCases(post headerFields) (all []smugglingCase) {
	part := []string{strings.Repeat("x", 10_000)}
	for _, code := range []http2.ErrCode{http2.ErrCodeCancel, http2.ErrCodeNo} {
		all = append(all,
			smugglingCase{name: code.String() + " within a length", headers: post.add("content-length", "10100"), data: part, reset: &code},
			smugglingCase{name: code.String() + " without a length", headers: post, data: part, reset: &code})
	}
	return all
}
