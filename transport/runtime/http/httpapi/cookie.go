package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/status"
)

// Cookie has the settings of the cookies that carry tokens. web.Cookie documents them.
type Cookie struct {
	Name           string
	Domain         string
	SameSite       http.SameSite
	TrustedOrigins []string
}

// SetTokenCookies sets the cookies with the access and refresh tokens, if the request has a cookieJar.
func SetTokenCookies(ctx context.Context, access, refresh string, accessTTL, refreshTTL time.Duration) {
	if j := cookieJarOf(ctx); j.header != nil {
		j.set(j.Name, access, accessTTL)
		j.set(j.refreshCookieName(), refresh, refreshTTL) // an empty token deletes the cookie of an earlier user
	}
}

// RefreshTokenOf returns the refresh token in the request's cookie, or "".
func RefreshTokenOf(ctx context.Context) string { return cookieJarOf(ctx).refresh }

// cookieConfig holds the validated settings of the cookies that carry tokens.
type cookieConfig struct {
	Cookie
	origins *http.CrossOriginProtection
}

// newCookieConfig validates c. It returns nil for the zero Cookie.
func newCookieConfig(c Cookie) (*cookieConfig, error) {
	if c.Name == "" && c.Domain == "" && c.SameSite == 0 && len(c.TrustedOrigins) == 0 {
		return nil, nil
	}
	if err := (&http.Cookie{Name: c.Name, Domain: c.Domain}).Valid(); err != nil {
		return nil, fmt.Errorf("the gateway's Cookie needs a Name such as session, and a host name or nothing as its Domain: %w", err)
	}
	if strings.HasPrefix(c.Name, "__Host-") && c.Domain != "" {
		return nil, fmt.Errorf("browsers ignore the cookie %s if it has a Domain: remove the Domain of the gateway's Cookie", c.Name)
	}
	c.SameSite = cmp.Or(c.SameSite, http.SameSiteLaxMode)
	out := &cookieConfig{Cookie: c, origins: http.NewCrossOriginProtection()}
	for _, origin := range c.TrustedOrigins {
		if err := out.origins.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("the TrustedOrigins of the gateway's Cookie must be like https://app.example.com: %w", err)
		}
	}
	return out, nil
}

func (c *cookieConfig) refreshCookieName() string { return c.Name + "_refresh" }

// presentIn reports whether a request seems to have the cookie. It is cheap, because it parses nothing.
func (c *cookieConfig) presentIn(r *http.Request) bool {
	return c != nil && slices.ContainsFunc(r.Header["Cookie"], func(field string) bool { return strings.Contains(field, c.Name+"=") })
}

// extractTokens removes the access and refresh cookies from a request's headers and returns their values. Other cookies stay as the
// client wrote them.
func (c *cookieConfig) extractTokens(h http.Header) (access, refresh []string) {
	var others []string
	for _, field := range h["Cookie"] {
		for pair := range strings.SplitSeq(field, ";") {
			name, value, _ := strings.Cut(pair, "=")
			switch textproto.TrimString(name) { // trims only ASCII spaces: a name that begins with a Unicode space is another cookie
			case c.Name:
				access = append(access, value)
			case c.refreshCookieName():
				refresh = append(refresh, value)
			default:
				others = append(others, textproto.TrimString(pair))
			}
		}
	}
	if access == nil && refresh == nil {
		return nil, nil
	}
	if delete(h, "Cookie"); len(others) > 0 {
		h.Set("Cookie", strings.Join(others, "; "))
	}
	return access, refresh
}

// removeSetCookie removes the access and refresh cookies from a response's headers, whichever handler has set them.
func (c *cookieConfig) removeSetCookie(h http.Header) {
	h["Set-Cookie"] = slices.DeleteFunc(slices.Clone(h["Set-Cookie"]), func(field string) bool {
		name, _, _ := strings.Cut(field, "=")
		name = textproto.TrimString(name)
		return name == c.Name || name == c.refreshCookieName()
	})
}

// singleCookieValue returns the value of a cookie that was sent exactly once, and "" otherwise. If there are two values, a sibling
// domain may have planted one, so neither is used.
func singleCookieValue(values []string) string {
	if len(values) != 1 {
		return ""
	}
	value := strings.Trim(values[0], ` "`)
	if plain, err := url.PathUnescape(value); err == nil {
		return plain
	}
	return value
}

// isUntrustedOrigin reports whether a request may change data and comes from a web page whose origin is not trusted.
func (c *cookieConfig) isUntrustedOrigin(r *http.Request, cors *CORS) bool {
	if r.Header.Get("Upgrade") != "" { // a WebSocket begins as GET, and CORS does not protect it
		r = r.WithContext(r.Context())
		r.Method = http.MethodPost
	}
	return c.origins.Check(r) != nil && (cors == nil || !cors.Credentials || !slices.Contains(cors.Origins, r.Header.Get("Origin")))
}

// authenticateByCookie moves the token from a request's cookie into its Authorization header, where all later steps expect it. It
// returns a problem if another site has forged the request. p is nil for the routes of modules.
func (cv *authAndErrorSettings) authenticateByCookie(w *response, r *http.Request, p *ProxyRoute) (*http.Request, *Problem) {
	c := cv.cookies
	access, refresh := c.extractTokens(r.Header)
	if p != nil && !p.Token && !p.Module {
		return r, nil
	}
	inHeader := cv.hasKnownScheme(r.Header.Get("Authorization"))
	inQuery := strings.Contains("&"+r.URL.RawQuery, "&"+accessTokenName+"=")
	if c.isUntrustedOrigin(r, w.cors) {
		if inHeader || inQuery && r.Method == http.MethodGet || w.cors != nil && w.cors.allows(w.origin) {
			w.blockedCookies = c // the request proceeds without the cookies, and its response cannot set them
			return r, nil
		}
		refusal := newProblem(r.Context(), http.StatusForbidden, errCrossOrigin.Message)
		refusal.Code = errCrossOrigin.Name()
		refusal.denialReason = fmt.Sprintf("the untrusted origin %.100q sent the request", w.origin)
		refusal.Hint = errCrossOrigin.Details[status.DetailHint]
		return r, refusal
	}
	if token := singleCookieValue(access); token != "" && !inHeader && !inQuery && (p == nil || p.Token) {
		r.Header["Authorization"] = []string{cv.schemes[0] + " " + token}
		w.signedInByCookie = true
	}
	// Browsers require the Secure attribute with SameSite=None, and for names with a prefix such as "__Host-".
	secure := c.SameSite == http.SameSiteNoneMode || strings.HasPrefix(c.Name, "__") || !isDirectHTTPLoopback(w, r)
	return r.WithContext(context.WithValue(r.Context(), cookieJarKey{}, cookieJar{cookieConfig: c, refresh: singleCookieValue(refresh), secure: secure})), nil
}

// markCachePrivate keeps a response out of shared caches, unless its Cache-Control header already says who may store it.
func markCachePrivate(h http.Header) {
	cacheControl := strings.ToLower(strings.Join(h["Cache-Control"], ","))
	if !slices.ContainsFunc([]string{"public", "s-maxage", "private", "no-store"}, func(directive string) bool { return strings.Contains(cacheControl, directive) }) {
		h.Add("Cache-Control", "private")
	}
}

// isDirectHTTPLoopback reports whether the client connects directly to an address such as http://localhost. Some clients discard a
// Secure cookie there.
//
// A local proxy may replace the Host and add no header. Only the Origin then shows that a browser uses HTTPS, so a browser that sends none
// does not count as direct.
func isDirectHTTPLoopback(w *response, r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	addr, _ := netip.ParseAddr(host)
	encrypted := IsTLS(r) || strings.HasPrefix(w.origin, "https:")
	proxied := r.Header["X-Forwarded-For"] != nil || r.Header["X-Forwarded-Proto"] != nil || r.Header["Forwarded"] != nil
	mayBeEncrypted := r.Header["Sec-Fetch-Site"] != nil && !strings.HasPrefix(w.origin, "http:")
	return (host == "localhost" || strings.HasSuffix(host, ".localhost") || addr.IsLoopback()) && !encrypted && !mayBeEncrypted && !proxied
}

// cookieJar lets a route read the refresh token and set the cookies. Only a request from a trusted origin has a jar in its context.
type cookieJar struct {
	*cookieConfig
	refresh string
	secure  bool
	// header holds the response's headers. It is nil unless the request is served by a route that a module has added to the API.
	header http.Header
}

type cookieJarKey struct{}

func cookieJarOf(ctx context.Context) cookieJar {
	j, _ := ctx.Value(cookieJarKey{}).(cookieJar)
	return j
}

// addCookieJarToContext is the middleware that lets a route's handler set cookies with SetTokenCookies and SetDeviceToken.
func addCookieJarToContext(c huma.Context, next func(huma.Context)) {
	if j := cookieJarOf(c.Context()); j.cookieConfig != nil {
		_, w := humago.Unwrap(c)
		j.header = w.Header()
		c = huma.WithValue(c, cookieJarKey{}, j)
	}
	next(appendCookiesContext{c})
}

// appendCookiesContext is a huma.Context that adds Set-Cookie headers instead of replacing them. A cookie in a route's output thus
// does not remove the cookies that the handler has set.
type appendCookiesContext struct{ humaContext }

// humaContext is an alias that allows embedding huma.Context. Under its own name, the embedded field would hide the interface's method
// Context.
type humaContext = huma.Context

func (c appendCookiesContext) SetHeader(name, value string) {
	if strings.EqualFold(name, "Set-Cookie") {
		c.AppendHeader(name, value)
		return
	}
	c.humaContext.SetHeader(name, value)
}

// Unwrap lets humago.Unwrap find the request and the writer.
func (c appendCookiesContext) Unwrap() huma.Context { return c.humaContext }

// set adds a cookie to the response. An empty value or a negative ttl deletes the cookie.
func (j cookieJar) set(name, value string, ttl time.Duration) {
	c := http.Cookie{Name: name, Value: url.PathEscape(value), Path: "/", Domain: j.Domain, HttpOnly: true, Secure: j.secure, SameSite: j.SameSite,
		MaxAge: int((ttl + time.Second - 1) / time.Second)}
	if value == "" || ttl < 0 {
		c.MaxAge = -1
	}
	j.header.Add("Set-Cookie", c.String())
	j.header.Set("Cache-Control", "no-store")
}
