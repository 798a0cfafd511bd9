package http2_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
)

// outcome is what must become of a request.
type outcome int

const (
	// refused: the client gets a 4xx status or a reset, and the service gets no whole request.
	refused outcome = iota
	// admitted: the service gets one whole request, and the client its response.
	admitted
	// harmless: the gateway may refuse it, or admit it without the part that is wrong.
	harmless
	// overrun: the fault comes after a whole body. The service may get that request, whatever the client is told.
	overrun
)

// smuggle is one stream. It ends with its last frame, or with the reset.
type smuggle struct {
	name     string
	want     outcome
	headers  fields
	data     []string
	trailers fields
	reset    *http2.ErrCode
	// body is what the service must get, if it gets the request.
	body string
}

const (
	host = "shop" + domain
	// inner is the request that a client wants the service to find in another.
	inner = "GET /smuggled HTTP/1.1\r\nHost: " + host + "\r\n\r\n"
	// forged marks what must not reach the service in a request line, a header or a trailer.
	forged = "forged"
)

// smuggles returns the corpus for a route's path.
func smuggles(path string) []smuggle {
	get := fields{":method", "GET", ":scheme", "https", ":authority", host, ":path", path}
	post := get.set(":method", "POST")
	return slices.Concat(lengths(get, post), connectionHeaders(get, post), badCharacters(get), pseudoHeaders(get, path), trailers(post), lookAlikes(get, post), resets(post))
}

func lengths(get, post fields) []smuggle {
	sized := func(f fields, lengths ...string) fields {
		for _, n := range lengths {
			f = f.add("content-length", n)
		}
		return f
	}
	size, large, chunks := strconv.Itoa(len(inner)), strings.Repeat("x", 10_000), "0\r\n\r\n"+inner
	all := []smuggle{
		{name: "a request as the body", want: admitted, headers: sized(post, size), data: []string{inner}, body: inner},
		{name: "a last chunk in a body without a length", want: admitted, headers: post, data: []string{chunks}, body: chunks},
		{name: "an empty DATA frame within the body", want: admitted, headers: post, data: []string{"a", "", inner}, body: "a" + inner},
		{name: "an empty body without a length", want: admitted, headers: post, data: []string{""}},
		{name: "length 0 and an empty DATA frame", want: admitted, headers: sized(post, "0"), data: []string{""}},
		{name: "a large body", want: admitted, headers: sized(post, "20000"), data: []string{large, large}, body: large + large},
		{name: "length 0 and a body", want: overrun, headers: sized(post, "0"), data: []string{inner}},
		{name: "a frame beyond the length", want: overrun, headers: sized(post, "5"), data: []string{"hello", inner}, body: "hello"},
		{name: "a frame beyond a large length", want: overrun, headers: sized(post, "20000"), data: []string{large, large, inner}, body: large + large},
		{name: "a frame across the length", headers: sized(post, "5"), data: []string{"hello" + inner}},
		{name: "a body shorter than the length", headers: sized(post, "500"), data: []string{"hello"}},
		{name: "a body shorter than a large length", headers: sized(post, "100000"), data: []string{large}},
		{name: "a length and an empty DATA frame", headers: sized(post, "500"), data: []string{""}},
		{name: "a length and no DATA frame", headers: sized(post, "500")},
		{name: "two lengths, the first right", headers: sized(post, size, "0"), data: []string{inner}},
		{name: "two lengths, the second right", headers: sized(post, "0", size), data: []string{inner}},
		{name: "the same length twice", want: harmless, headers: sized(post, size, size), data: []string{inner}, body: inner},
		{name: "a length with zeros in front", want: harmless, headers: sized(post, "005"), data: []string{"hello"}, body: "hello"},
	}
	for _, n := range []string{"", "-1", "+5", "0x5", "5e0", "5,5", "5 5", "five", "18446744073709551621"} {
		all = append(all, smuggle{name: fmt.Sprintf("length %q", n), headers: sized(post, n), data: []string{"hello"}})
	}
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "DELETE"} {
		f := get.set(":method", method)
		all = append(all,
			smuggle{name: method + " with a body", want: harmless, headers: sized(f, size), data: []string{inner}, body: inner},
			smuggle{name: method + " with a body without a length", want: harmless, headers: f, data: []string{inner}, body: inner},
			smuggle{name: method + " with length 0 and a body", want: overrun, headers: sized(f, "0"), data: []string{inner}},
			smuggle{name: method + " with a length and no body", headers: sized(f, "500")})
	}
	return all
}

func connectionHeaders(get, post fields) (all []smuggle) {
	chunks := "0\r\n\r\n" + inner
	for _, encoding := range []string{"chunked", "Chunked", " chunked", "identity", "gzip, chunked"} {
		f := post.add("transfer-encoding", encoding)
		all = append(all,
			smuggle{name: fmt.Sprintf("transfer-encoding %q", encoding), headers: f, data: []string{chunks}},
			smuggle{name: fmt.Sprintf("transfer-encoding %q and a length", encoding), headers: f.add("content-length", strconv.Itoa(len(chunks))), data: []string{chunks}})
	}
	for _, f := range []fields{
		{"connection", "close"}, {"connection", "content-length"}, {"connection", "x-forwarded-for"}, {"keep-alive", "timeout=5"},
		{"proxy-connection", "keep-alive"}, {"upgrade", "h2c"}, {"connection", "upgrade", "upgrade", "websocket"}, {"te", "chunked"}, {"te", "trailers, chunked"},
	} {
		all = append(all, smuggle{name: fmt.Sprintf("%q", f), headers: get.add(f...)})
	}
	return append(all,
		smuggle{name: "te: trailers", want: admitted, headers: get.add("te", "trailers")},
		smuggle{name: "expect: 100-continue", want: admitted, headers: post.add("expect", "100-continue"), data: []string{inner}, body: inner})
}

func badCharacters(get fields) (all []smuggle) {
	for _, c := range []string{"\r\n", "\r", "\n", "\x00", " ", "\t", ":", "\x7f"} {
		line := c + "x-" + forged + ": 1"
		add := func(place string, f fields) {
			all = append(all, smuggle{name: fmt.Sprintf("%q in %s", c, place), headers: f})
		}
		add("a name", get.add("x"+c+forged, "1"))
		add("front of a name", get.add(c+"transfer-encoding", "chunked"))
		add("the end of a name", get.add("transfer-encoding"+c, "chunked"))
		add(":method", get.set(":method", "GET"+c+"/"+forged))
		add(":scheme", get.set(":scheme", "https"+c+forged))
		add(":authority", get.set(":authority", host+line))
		add("host", get.without(":authority").add("host", host+line))
		if !strings.ContainsAny(c, " \t:") {
			add("a value", get.add("x-note", "a"+line))
			add("a cookie", get.add("cookie", "a=1", "cookie", "b=2"+line))
		}
	}
	return append(all,
		smuggle{name: "a name in upper case", headers: get.add("Transfer-Encoding", "chunked")},
		smuggle{name: "a name that folds to ASCII", headers: get.add("transfer-encoding", "chun\u212aed", "tran\u017ffer-encoding", "chunked")},
		smuggle{name: "an empty name", headers: get.add("", forged)},
		smuggle{name: "a request in a value", headers: get.add("x-note", "a\r\n\r\n"+inner)},
		smuggle{name: "blanks around a value", want: harmless, headers: get.add("x-note", " \ta\t ")})
}

func pseudoHeaders(get fields, path string) []smuggle {
	connect := fields{":method", "CONNECT", ":authority", host + ":443"}
	all := []smuggle{
		{name: "an ordinary GET", want: admitted, headers: get},
		{name: "host alone", want: admitted, headers: get.without(":authority").add("host", host)},
		{name: "host equal to :authority", want: admitted, headers: get.add("host", host)},
		{name: "host against :authority", want: harmless, headers: get.add("host", forged+domain)},
		{name: "host twice", want: harmless, headers: get.without(":authority").add("host", host, "host", forged+domain)},
		{name: "a user in :authority", headers: get.set(":authority", forged+"@"+host)},
		{name: "a path in :authority", headers: get.set(":authority", host+"/"+forged)},
		{name: "a request line in :method", headers: get.set(":method", "GET /"+forged+" HTTP/1.1")},
		{name: "a URL in :scheme", headers: get.set(":scheme", "https://"+forged+domain+"/?")},
		{name: "the other :scheme", want: harmless, headers: get.set(":scheme", "http")},
		{name: "an absolute :path", want: harmless, headers: get.set(":path", "http://"+forged+domain+path)},
		{name: "a space in the path", want: harmless, headers: get.set(":path", path+" HTTP/1.1")},
		{name: "a space in the query", want: harmless, headers: get.set(":path", path+"?a HTTP/1.1")},
		{name: "an escaped line end in :path", want: harmless, headers: get.set(":path", path+"%0d%0a?%0d%0a")},
		{name: "a pseudo-header after a header", headers: get.without(":path").add("x-note", "a", ":path", path)},
		{name: "an unknown pseudo-header", headers: get.add(":"+forged, "1")},
		{name: "CONNECT", headers: connect, data: []string{inner}},
		{name: "CONNECT with a path", headers: get.set(":method", "CONNECT"), data: []string{inner}},
		{name: "CONNECT with :protocol", headers: get.set(":method", "CONNECT").add(":protocol", "websocket"), data: []string{inner}},
	}
	for _, target := range []string{"", "*", path[1:], "http:" + forged, path + "\t" + forged, path + "\x00", path + "?\r", path + " HTTP/1.1\r\nHost: x\r\n\r\n" + inner} {
		all = append(all, smuggle{name: fmt.Sprintf(":path %q", target), headers: get.set(":path", target)})
	}
	for pair := range slices.Chunk(get, 2) {
		all = append(all, smuggle{name: pair[0] + " twice", headers: get.add(pair...)})
		if pair[0] != ":authority" {
			all = append(all, smuggle{name: "no " + pair[0], headers: get.without(pair[0])})
		}
	}
	return all
}

func trailers(post fields) (all []smuggle) {
	for _, f := range []fields{
		{"x-" + forged, "1"}, {"x-holon-subject", forged}, {"host", forged}, {"content-length", "0"}, {"transfer-encoding", "chunked"},
		{":path", "/" + forged}, {"x-note", forged + "\r\n\r\n" + inner},
	} {
		name, hello := fmt.Sprintf("trailer %q", f), []string{"hello"}
		all = append(all,
			smuggle{name: name, want: harmless, headers: post, data: hello, trailers: f, body: "hello"},
			smuggle{name: name + ", announced", want: harmless, headers: post.add("trailer", f[0]), data: hello, trailers: f, body: "hello"},
			smuggle{name: name + ", with a length", want: overrun, headers: post.add("trailer", f[0], "content-length", "5"), data: hello, trailers: f, body: "hello"})
	}
	return append(all, smuggle{name: "a trailer before the length is reached", headers: post.add("content-length", "500"), data: []string{"hello"}, trailers: fields{"x-note", "a"}})
}

// lookAlikes have names that CGI and similar servers take for others.
func lookAlikes(get, post fields) (all []smuggle) {
	for _, name := range []string{"x-holon-subject", "x_holon_subject", "x-holon_roles", "x.holon.subject", "x-forwarded-for", "x_forwarded_for", "x_forwarded-host", "x_real_ip"} {
		all = append(all, smuggle{name: name, want: harmless, headers: get.add(name, forged)})
	}
	chunks := "0\r\n\r\n" + inner
	for _, f := range []fields{{"transfer_encoding", "chunked"}, {"transfer.encoding", "chunked"}, {"content_length", "0"}, {"content.length", "0"}} {
		all = append(all, smuggle{name: f[0], want: harmless, headers: post.add("content-length", strconv.Itoa(len(chunks))).add(f...), data: []string{chunks}, body: chunks})
	}
	return all
}

// resets leave the service waiting for the rest of a body, where the next request could take its place.
func resets(post fields) (all []smuggle) {
	part := []string{strings.Repeat("x", 10_000)}
	for _, code := range []http2.ErrCode{http2.ErrCodeCancel, http2.ErrCodeNo} {
		all = append(all,
			smuggle{name: code.String() + " within a length", headers: post.add("content-length", "10100"), data: part, reset: &code},
			smuggle{name: code.String() + " without a length", headers: post, data: part, reset: &code})
	}
	return all
}
