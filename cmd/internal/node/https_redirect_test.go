package node

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRedirect(t *testing.T) {
	t.Parallel()
	d := httpsRedirect{hasCertificate: func(host string) bool { return host == "shop.example" || host == "::1" }, publicAddr: func() string { return "[::]:8443" }}
	for _, c := range []struct{ line, host, location string }{
		{"GET /a%2Fb//c?d=e&f", "shop.example", "https://shop.example/a%2Fb//c?d=e&f"},
		{"POST /", "SHOP.example.:80", "https://shop.example/"},
		{"GET /", "shop.example:8080", "https://shop.example:8443/"},
		{"GET /", "[::1]", "https://[::1]/"},
		{"GET //other.example/", "shop.example", "https://shop.example//other.example/"},
		{"GET x:.other.example", "shop.example", "https://shop.example/"},
		{"OPTIONS *", "shop.example", "https://shop.example/"},
		{"GET http://other.example/", "shop.example", ""},
		{"GET /", "other.example", ""},
		{"GET /", "", ""},
	} {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(c.line + " HTTP/1.1\r\nHost: " + c.host + "\r\n\r\n")))
		require.NoError(t, err)
		w := httptest.NewRecorder()
		d.ServeHTTP(w, r)
		want := http.StatusPermanentRedirect
		if c.location == "" {
			want = http.StatusMisdirectedRequest
		}
		require.Equal(t, want, w.Code, c)
		require.Equal(t, c.location, w.Header().Get("Location"), c)
	}
}
