package webtest

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"strings"
)

// Malformed returns the bytes for one connection. Usually they are a request to one of the routes ("POST /orders") with one to three
// defects, and sometimes they are not HTTP at all. Some defects are harmless, so the request may still succeed. The same random
// numbers give the same bytes.
func Malformed(rng *rand.Rand, routes ...string) []byte {
	if rng.IntN(20) == 0 {
		return []byte(pick(rng, nonHTTPFirstBytes()))
	}
	method, target, _ := strings.Cut(pick(rng, routes), " ")
	m := &rawRequest{method: method, target: target, version: "HTTP/1.1", eol: "\r\n", headers: []string{"Host: x"}}
	if method != "GET" && method != "DELETE" {
		m.headers = append(m.headers, "Content-Type: application/json")
		m.body = garbageBody(rng)
	}
	all := mutations()
	for range 1 + rng.IntN(3) {
		pick(rng, all)(rng, m)
	}
	raw := m.bytes()
	switch rng.IntN(10) {
	case 0: // truncates the request
		return raw[:rng.IntN(len(raw)+1)]
	case 1: // corrupts some bytes
		for range 1 + rng.IntN(4) {
			raw[rng.IntN(len(raw))] = byte(rng.IntN(256))
		}
		return raw
	case 2: // appends bytes of another protocol
		return append(raw, pick(rng, nonHTTPFirstBytes())...)
	default:
		return raw
	}
}

// rawRequest holds the parts of a request before it is encoded.
type rawRequest struct {
	method, target, version, eol string
	headers                      []string
	body                         string
	// framed is true if the headers already say where the body ends, correctly or not.
	framed bool
}

func (m *rawRequest) bytes() []byte {
	var b bytes.Buffer
	b.WriteString(m.method + " " + m.target + " " + m.version + m.eol)
	for _, h := range m.headers {
		b.WriteString(h + m.eol)
	}
	if !m.framed && m.body != "" {
		b.WriteString("Content-Length: " + strconv.Itoa(len(m.body)) + m.eol)
	}
	b.WriteString(m.eol + m.body)
	return b.Bytes()
}

func (m *rawRequest) addBodyLengthHeaders(headers ...string) {
	m.headers, m.framed = append(m.headers, headers...), true
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

// nonHTTPFirstBytes returns the first bytes that clients of other protocols send.
func nonHTTPFirstBytes() []string {
	return []string{
		"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("\xa5", 200), // TLS
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",       // HTTP/2
		"SSH-2.0-OpenSSH_9.6\r\n",
		"EHLO mail.example.com\r\nMAIL FROM:<a@example.com>\r\n",
		"*1\r\n$4\r\nPING\r\n",
		"\x00\x00\x00\x08\x04\xd2\x16\x2f", // PostgreSQL
		"GET /\r\n",                        // HTTP/0.9
		"\r\n\r\n\r\n",
		strings.Repeat("\x00", 64),
		"{\"jsonrpc\":\"2.0\"}",
	}
}
