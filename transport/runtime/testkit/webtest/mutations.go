package webtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// mutation adds one defect to a message.
type mutation func(*rand.Rand, *rawRequest)

// mutations returns all ways to add a defect to a request. The defects of the body's length appear twice, so that they are chosen more
// often: request smuggling relies on them.
func mutations() []mutation {
	return slices.Concat(requestLineMutations(), headerMutations(), lengthMutations(), lengthMutations(), chunkMutations())
}

// randomValueMutation returns a mutation that calls set with a random one of the texts.
func randomValueMutation(set func(*rawRequest, string), from ...string) mutation {
	return func(rng *rand.Rand, m *rawRequest) { set(m, pick(rng, from)) }
}

func requestLineMutations() []mutation {
	return []mutation{
		randomValueMutation(func(m *rawRequest, s string) { m.method = s },
			"", "get", "G\x00T", "GE T", "TRACE", "CONNECT", "OPTIONS", "PROPFIND", "\xff\xfe", "POST\t", strings.Repeat("M", 5000)),
		randomValueMutation(func(m *rawRequest, s string) { m.version = s },
			"", "HTTP/0.9", "HTTP/1.0", "HTTP/1.2", "HTTP/2.0", "HTTP/3", "HTTP/9.9", "HTTP/1.1.1", "http/1.1", "HTTP/-1.1", "XTTP/1.1", "HTTP/1.1 x"),
		randomValueMutation(func(m *rawRequest, s string) { m.target += s },
			"/%", "/%zz", "/%00", "/%ff%fe", "/\xff", "/\x00", "/../../etc/passwd", "//", "/%2e%2e/", "?a=%zz", "?a=1;b=2", "?\x01", " ", "#x",
			"?"+strings.Repeat("x", 9000), "/"+strings.Repeat("%41", 3000)),
		randomValueMutation(func(m *rawRequest, s string) { m.target = s },
			"", "*", "x", "http://", "http://[::1", "http://user:pw@x/", "//x", "\\", "/\\..\\", "localhost:443", "https://other.example/health"),
		randomValueMutation(func(m *rawRequest, s string) { m.eol = s }, "\n", "\r", "\n\r", "\r\r\n", ""),
	}
}

func headerMutations() []mutation {
	add := func(m *rawRequest, s string) { m.headers = append(m.headers, s) }
	return []mutation{
		randomValueMutation(func(m *rawRequest, s string) { m.headers[0] = s },
			"Host:", "Host: ", "Host: a b", "Host: x\x00", "Host: [::1", "Host: x\r\nHost: y", "Host: \xff", "Host: x/y", "X-No-Host: x", "Host : x"),
		randomValueMutation(add, "X", ": x", " X: folded", "X Y: z", "X\x00: y", "X: \x00", "X: a\rb", "X: a\nb", "\xff: x", "X:\x7f", "Expect: wonders",
			"Expect: 100-continue", "Connection: upgrade", "Upgrade: h2c", "Range: bytes=9-1", "Traceparent: 00-zz-zz-01", "Accept: \x01",
			"Authorization: Bearer \xff", "Authorization: Basic Og==", "Idempotency-Key: \x80", "Content-Encoding: gzip", "Cookie: "+strings.Repeat("a", 20000)),
		randomValueMutation(add, "Content-Type: text/plain; charset=\xff", "Content-Type: application/json; charset=utf-16", "Content-Type: ;;;",
			"Content-Type: multipart/form-data", "Content-Type: application/vnd.x+json", "Content-Type: "),
		func(rng *rand.Rand, m *rawRequest) {
			for i := range rng.IntN(300) {
				add(m, fmt.Sprintf("X-%d: %d", i, i))
			}
		},
		func(rng *rand.Rand, m *rawRequest) { add(m, "X-Long: "+strings.Repeat("x", rng.IntN(100_000))) },
	}
}

func lengthMutations() []mutation {
	return []mutation{
		func(rng *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Content-Length: " + pick(rng, []string{"-1", "", " ", "+5", "0x10", "1e3", "5,5", "5 5", "99999999999999999999", "9223372036854775807", "2000000", "007", "\x00", "five"}))
		},
		func(_ *rand.Rand, m *rawRequest) { m.addBodyLengthHeaders("Content-Length: 5", "Content-Length: 6") },
		func(_ *rand.Rand, m *rawRequest) { m.addBodyLengthHeaders("Content-Length: 5", "Content-Length: 5") },
		func(rng *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders(fmt.Sprintf("Content-Length: %d", rng.IntN(len(m.body)+100)))
		},
		func(_ *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Content-Length: 4", "Transfer-Encoding: chunked")
		},
		func(_ *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Transfer-Encoding: chunked", "Content-Length: 4")
		},
		func(rng *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Transfer-Encoding: " + pick(rng, []string{"gzip", "identity", "chunked, chunked", "gzip, chunked", "xchunked", "chunked\x00", "CHUNKED", "", "chunked;q=1"}))
		},
		func(_ *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Transfer-Encoding: chunked", "Transfer-Encoding: identity")
		},
		func(_ *rand.Rand, m *rawRequest) { m.addBodyLengthHeaders("Transfer-Encoding : chunked") },
	}
}

func chunkMutations() []mutation {
	return []mutation{
		func(rng *rand.Rand, m *rawRequest) {
			m.addBodyLengthHeaders("Transfer-Encoding: chunked")
			m.body = pick(rng, []string{
				"ZZ\r\n", "-5\r\nhello\r\n0\r\n\r\n", "5\r\nhello", "5\nhello\n0\n\n", "5\r\nhello\r\n0\r\nX: y\r\n\r\n", "5\r\nhelloX\r\n0\r\n\r\n",
				"FFFFFFFFFFFFFFFFF\r\n", "7FFFFFFFFFFFFFFF\r\nx", "5;" + strings.Repeat("e", 5000) + "\r\nhello\r\n0\r\n\r\n", "0\r\n", "\r\n", "5 \r\nhello\r\n0\r\n\r\n",
				"0x5\r\nhello\r\n0\r\n\r\n", "5\r\nhello\r\n0\r\nContent-Length: 5\r\n\r\n", strings.Repeat("1\r\nx\r\n", 2000),
				"0\r\n" + strings.Repeat("X: y\r\n", 5000) + "\r\n", "5\r\x00\nhello", "\x00\x00",
			})
		},
	}
}
