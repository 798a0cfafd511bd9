package adminapi

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"holon/cmd/internal/admin"
	"holon/transport/adapter"
	"holon/transport/status"
	"holon/transport/web"
)

// localOnly refuses what a web page could make the browser of whoever sits here ask: requests under another name than
// this host's, which is how a page's own name is made to resolve to 127.0.0.1, and those that a browser says come from
// another site. It refuses what a gateway sends too, which a lease can give the address of another node's admin port.
func localOnly(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		site := r.Header.Get("Sec-Fetch-Site")
		switch {
		case !local(r.Host):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "foreign_host",
				"the admin port answers only to a loopback address, not to %.64q", r.Host).
				With(status.DetailHint, "from another machine: ssh -L 7948:127.0.0.1:7948 HOST, then http://127.0.0.1:7948"+admin.ConsolePath))
		case site != "" && site != "none" && site != "same-origin" && !opensConsole(r):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "foreign_site", "the admin port refuses requests from web pages"))
		case strings.Contains(strings.Join(r.Header["Via"], ","), adapter.ViaMarker):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "by_gateway", "the admin port refuses requests that come through a gateway"))
		default:
			h.ServeHTTP(w, r)
		}
	})
}

func local(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.IsLoopback()
}
