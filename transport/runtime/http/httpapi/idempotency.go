package httpapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/status"
)

const idempotencyKeyHeader = "Idempotency-Key"

type idempotencyStateKey struct{}

// idempotencyKeyState holds a request's idempotency key, and records whether the handler has called OnceOf.
type idempotencyKeyState struct {
	once  contract.Once
	taken bool
}

// OnceOf returns the request's Idempotency-Key, and records that the handler has read it.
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

// addKeyScope hashes the parts of a request that requestFingerprint leaves out: the method, the query, the headers and cookies that the
// route declares, and the user. They cannot join the fingerprint, because release 0.4 must arrive at the same one.
func (ch *routeChain) addKeyScope(c huma.Context, next func(huma.Context)) {
	state, hasKey := c.Context().Value(idempotencyStateKey{}).(*idempotencyKeyState)
	if !hasKey {
		next(c)
		return
	}
	r, _ := humago.Unwrap(c)
	owner, err := ch.keyOwner(c.Context(), r)
	if err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	parts := url.Values{"method": {r.Method}, "query": {r.URL.Query().Encode()}, "user": owner}
	for _, name := range ch.input.ParamNames("header") {
		if name != "Authorization" { // a repeat may have a new token
			parts["header "+name] = r.Header[name]
		}
	}
	for _, name := range ch.input.ParamNames("cookie") {
		for _, cookie := range r.CookiesNamed(name) {
			parts.Add("cookie "+name, cookie.Value)
		}
	}
	facts := keyscope.Facts{Fingerprint: keyscope.Hash(state.once.Fingerprint), HTTP: keyscope.Hash(parts.Encode())}
	next(huma.WithContext(c, callctx.WithKeyScope(c.Context(), &keyscope.Scope{Facts: facts, IsRoute: true})))
}

// keyOwner identifies the sender of an idempotency key, even on a route that ignores tokens. A refused token stands for its user.
// keyOwner returns an error if the credentials could not be checked, because a repeat would then look like another user's request.
func (ch *routeChain) keyOwner(ctx context.Context, r *http.Request) ([]string, error) {
	p := contract.PrincipalOf(ctx)
	header := r.Header["Authorization"]
	routeIgnoresTokens := !ch.route.Knows && ch.auth != nil
	if p.Anonymous() && routeIgnoresTokens {
		var err error
		p, err = ch.findOptionalUser(ctx, r)
		if err != nil {
			return nil, err
		}
	}
	if p.Anonymous() {
		return header, nil
	}
	return []string{p.Subject}, nil
}
