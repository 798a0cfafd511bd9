package web

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"holon/transport/contract"
	"holon/transport/status"
)

const idempotencyKeyHeader = "Idempotency-Key"

type idempotencyStateKey struct{}

// idempotencyKeyState holds a request's idempotency key, and records whether the handler has called OnceOf.
type idempotencyKeyState struct {
	once  contract.Once
	taken bool
}

// OnceOf returns the request's Idempotency-Key, or the zero Once if there is none. The handler should pass it on in the request that
// it sends to the module. On a route with Keyed set, a request with a key fails if the handler does not call OnceOf.
func OnceOf(ctx context.Context) contract.Once {
	a, ok := ctx.Value(idempotencyStateKey{}).(*idempotencyKeyState)
	if !ok {
		return contract.Once{}
	}
	a.taken = true
	return a.once
}

// errKeyIgnored reports a bug in a module: the handler of a Keyed route has not called OnceOf.
var errKeyIgnored = errors.New("the route accepts an Idempotency-Key, but its handler ignores the key: use web.OnceOf")

// isIdempotencyKeyUnread reports whether the request has an idempotency key that the handler has not read.
func isIdempotencyKeyUnread(ctx context.Context) bool {
	a, ok := ctx.Value(idempotencyStateKey{}).(*idempotencyKeyState)
	return ok && !a.taken
}

// parseIdempotencyKey validates and returns the request's Idempotency-Key. It returns "" if there is none.
func parseIdempotencyKey(h http.Header) (string, error) {
	values := h.Values(idempotencyKeyHeader)
	if len(values) == 0 {
		return "", nil
	}
	if len(values) > 1 {
		return "", status.New(status.Invalid, "", "the request has %d %s headers; send one", len(values), idempotencyKeyHeader)
	}
	key := values[0]
	if key == "" || len(key) > contract.MaxOnceKey {
		return "", status.New(status.Invalid, "", "%s must have 1 to %d characters, not %d", idempotencyKeyHeader, contract.MaxOnceKey, len(key))
	}
	if strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", status.New(status.Invalid, "", "%s must be printable ASCII", idempotencyKeyHeader)
	}
	return key, nil
}

// requestFingerprint returns a hash that shows whether a repeated Idempotency-Key comes with the same request. It is the SHA-256 of
// the path, a zero byte and the raw body. It is computed here, because later layers see only the parsed request.
func requestFingerprint(u *url.URL, body []byte) []byte {
	sum := sha256.New()
	sum.Write([]byte(u.EscapedPath()))
	sum.Write([]byte{0})
	sum.Write(body)
	return sum.Sum(nil)
}
