package proxy

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"holon/modules/gateway/internal/routes"
)

// refreshURLPattern finds the URL in a Refresh header such as "5; url=/next".
var refreshURLPattern = regexp.MustCompile(`(?i)^[\d.\s]*[;,]\s*(?:url\s*=\s*)?['"]?([^'"]*)`)

// redirectRewriter translates the URLs in the headers of one response from the upstream's view to the client's.
type redirectRewriter struct {
	route   *routes.CompiledRoute
	service *Service
	table   func() *routes.Table
	// in is the client's request.
	in *http.Request
	// upstream is the instance that responded. It is nil for a handler in this process.
	upstream *url.URL
	// forwardedPrefix is the X-Forwarded-Prefix that the upstream received.
	forwardedPrefix string
}

// rewriteHeaders rewrites Location, Content-Location and Refresh, unless the route keeps redirects as they are.
func (rr redirectRewriter) rewriteHeaders(header http.Header) {
	if rr.route.KeepRedirects {
		return
	}
	for _, name := range [...]string{"Location", "Content-Location"} {
		for i, address := range header[name] {
			header[name][i] = rr.rewriteURL(address)
		}
	}
	for i, line := range header["Refresh"] {
		if match := refreshURLPattern.FindStringSubmatchIndex(line); match != nil {
			header["Refresh"][i] = line[:match[2]] + rr.rewriteURL(line[match[2]:match[3]]) + line[match[3]:]
		}
	}
}

// rewriteURL returns the gateway's path for a URL that points at the upstream. URLs of other hosts, relative paths, and paths that are
// already the gateway's stay unchanged.
func (rr redirectRewriter) rewriteURL(address string) string {
	path, suffix := address, ""
	if i := strings.IndexAny(address, "?#"); i >= 0 {
		path, suffix = address[:i], address[i:]
	}
	scheme, afterScheme, absolute := strings.Cut(path, "//")
	if absolute = absolute && !strings.Contains(scheme, "/"); absolute {
		host, _, _ := strings.Cut(afterScheme, "/")
		if !rr.isUpstreamHost(strings.ToLower(strings.TrimSuffix(scheme, ":")), host) {
			return address
		}
		path = cmp.Or(afterScheme[len(host):], "/")
	} else if !strings.HasPrefix(path, "/") || rr.hasPublicPrefix(path) || rr.isGatewayPath(path) {
		return address
	}
	outer, inner := rr.pathPrefixes()
	if !hasPathPrefix(path, inner) {
		if !absolute {
			return address
		}
		outer, inner = "", "" // this route does not cover the path, but another route may
	} else if absolute && rr.hasPublicPrefix(path) {
		outer = ""
	}
	path = cmp.Or(outer+path[len(inner):], "/")
	if strings.HasPrefix(path, "//") || strings.HasPrefix(path, `/\`) || strings.HasPrefix(path, "/\t") {
		path = "/." + path // otherwise a browser would read the start of the path as a host
	}
	return path + suffix
}

// isUpstreamHost reports whether host is an instance of the service, and not the gateway itself. scheme is "" for a URL such as
// //host/path.
func (rr redirectRewriter) isUpstreamHost(scheme, host string) bool {
	upstream := rr.upstream
	if upstream == nil || rr.route.ToHandler || scheme != "" && scheme != "http" && scheme != "https" {
		return false
	}
	host = withoutDefaultPort(cmp.Or(scheme, upstream.Scheme), host)
	if strings.EqualFold(host, withoutDefaultPort(cmp.Or(scheme, upstream.Scheme), rr.in.Host)) {
		return false
	}
	// With keep_host, nginx and Apache combine the client's host name with their own port.
	if named := (&url.URL{Host: host}); rr.route.KeepHost && named.Port() == upstream.Port() {
		if strings.EqualFold(named.Hostname(), (&url.URL{Host: rr.in.Host}).Hostname()) {
			return true
		}
	}
	// Ignore the scheme in the comparison. An upstream that honors X-Forwarded-Proto combines the client's scheme with its own host.
	matches := func(upstream *url.URL) bool {
		return strings.EqualFold(host, withoutDefaultPort(upstream.Scheme, upstream.Host))
	}
	for _, other := range rr.service.snapshot.Load().urls {
		if matches(other) {
			return true
		}
	}
	return matches(upstream)
}

// hasPublicPrefix reports whether the upstream has already put the route's public prefix before path. Upstreams do that if they honor
// X-Forwarded-Prefix or are configured with their public URL.
func (rr redirectRewriter) hasPublicPrefix(path string) bool {
	outer, inner := rr.pathPrefixes()
	for _, prefix := range [...]string{outer, rr.forwardedPrefix} {
		if prefix == "" || !hasPathPrefix(path, prefix) || hasPathPrefix(path, inner) && len(inner) >= len(prefix) {
			continue
		}
		// The upstream's own paths may start with the same text as the gateway's route prefix. For the prefix /app, the upstream has
		// then added the route prefix only if the path starts with /app/app.
		return !hasPathPrefix(rr.upstreamPath(), prefix) || hasPathPrefix(path[len(prefix):], prefix)
	}
	return false
}

// isGatewayPath reports whether an upstream's redirect already uses a public path of the gateway, which must not be rewritten. For
// example, an API may redirect the browser to a page of another route. A path below the requested path never counts as public. Neither
// does any path on a route that adds a prefix for the upstream.
func (rr redirectRewriter) isGatewayPath(path string) bool {
	if _, inner := rr.pathPrefixes(); inner != "" || strings.HasPrefix(path, rr.upstreamPath()+"/") {
		return false
	}
	table := rr.table()
	return table.HasMatch(http.MethodGet, rr.in.Host, path) || table.HasMatch(rr.in.Method, rr.in.Host, path)
}

// upstreamPath returns the path of the request that the upstream received.
func (rr redirectRewriter) upstreamPath() string {
	return basePath(rr.upstream) + rr.route.UpstreamPath(rr.in.URL)
}

// pathPrefixes returns the route's path prefix as the client sees it (publicPrefix) and as the upstream sees it (upstreamPrefix).
func (rr redirectRewriter) pathPrefixes() (publicPrefix, upstreamPrefix string) {
	publicPrefix, upstreamPrefix = rr.route.RewrittenPrefixes(rr.in.URL)
	return publicPrefix, basePath(rr.upstream) + upstreamPrefix
}

// hasPathPrefix reports whether path starts with prefix and the match ends at a segment boundary.
func hasPathPrefix(path, prefix string) bool {
	rest, ok := strings.CutPrefix(path, prefix)
	return ok && (rest == "" || rest[0] == '/')
}
