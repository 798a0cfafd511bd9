package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/status"
)

// A device token shows that a client has signed in to an account before. It begins with a name for the account and a dot. A browser keeps
// the tokens of its latest accounts in one cookie, and any other client sends its token in a header.
const (
	deviceHeader = "Device-Token"
	deviceCookie = "holon_device"
	// deviceSeparator separates the tokens in the cookie.
	deviceSeparator = "~"
	// maxDeviceTokens limits the accounts that one browser remembers.
	maxDeviceTokens = 4
	deviceCookieTTL = 365 * 24 * time.Hour
)

// deviceExchange is a request and the headers of its response.
type deviceExchange struct {
	request *http.Request
	header  http.Header
}

type deviceExchangeKey struct{}

// addDeviceToContext lets a route's handler call DeviceTokenOf and SetDeviceToken.
func addDeviceToContext(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	next(huma.WithValue(c, deviceExchangeKey{}, deviceExchange{r, w.Header()}))
}

// DeviceTokenOf returns the client's device tokens, separated by spaces, on a route with NeedsClient.
func DeviceTokenOf(ctx context.Context) string {
	x, ok := ctx.Value(deviceExchangeKey{}).(deviceExchange)
	if !ok {
		return ""
	}
	return strings.Join(deviceTokensOf(x.request), " ")
}

// SetDeviceToken sends a device token as a cookie and as a header, on a route with NeedsClient.
func SetDeviceToken(ctx context.Context, token string) {
	x, ok := ctx.Value(deviceExchangeKey{}).(deviceExchange)
	if !ok || token == "" {
		return
	}
	account, _, _ := strings.Cut(token, ".")
	others := slices.DeleteFunc(deviceTokensInCookie(x.request), func(t string) bool { return strings.HasPrefix(t, account+".") })
	kept := append([]string{token}, others[:min(len(others), maxDeviceTokens-1)]...)
	cookie := http.Cookie{
		Name: deviceCookie, Value: strings.Join(kept, deviceSeparator), Path: "/", MaxAge: int(deviceCookieTTL / time.Second),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: showsHTTPS(x.request),
	}
	x.header.Add("Set-Cookie", cookie.String())
	x.header.Set(deviceHeader, token)
	x.header.Set("Cache-Control", "no-store")
}

// showsHTTPS reports whether the client says, or is seen, to use HTTPS. A browser on plain HTTP would discard a Secure cookie.
func showsHTTPS(r *http.Request) bool {
	return IsTLS(r) || strings.HasPrefix(r.Header.Get("Origin"), "https:") || r.Header.Get("X-Forwarded-Proto") == "https"
}

func deviceTokensOf(r *http.Request) []string {
	if token := r.Header.Get(deviceHeader); token != "" {
		return []string{token}
	}
	return deviceTokensInCookie(r)
}

func deviceTokensInCookie(r *http.Request) (tokens []string) {
	for _, cookie := range r.CookiesNamed(deviceCookie) {
		tokens = append(tokens, strings.Split(cookie.Value, deviceSeparator)...)
	}
	return tokens[:min(len(tokens), maxDeviceTokens)]
}

// deferredRefusal is the error of a rate limit for a request with a device token. Only the body says which account the token must be for,
// so the route's handler decides.
type deferredRefusal struct {
	err error
	// admitDevice counts the request against the device's own allowance.
	admitDevice func(device string) error
}

type deferredRefusalKey struct{}

// rateLimitDeviceRoute applies the rate limits to a route with AdmitsDevices.
func (ch *routeChain) rateLimitDeviceRoute(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	err := ch.applyLimits(w, r, contract.PrincipalOf(c.Context()))
	if err == nil || status.CodeOf(err) != status.Exhausted || len(deviceTokensOf(r)) == 0 {
		ch.rejectOrContinue(err, c, next)
		return
	}
	admitDevice := func(device string) error { return ch.guard.AdmitDevice(w.Header(), ch.info, device) }
	next(huma.WithValue(c, deferredRefusalKey{}, deferredRefusal{err, admitDevice}))
}

// AdmitDevice decides a deferredRefusal. It calls identify only for a request that has one.
func AdmitDevice(ctx context.Context, identify func() (device string)) error {
	refusal, isOverLimit := ctx.Value(deferredRefusalKey{}).(deferredRefusal)
	if !isOverLimit {
		return nil
	}
	device := identify()
	if device == "" {
		return refusal.err
	}
	return refusal.admitDevice(device)
}
