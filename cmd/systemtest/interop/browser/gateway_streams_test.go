package browser

import (
	"crypto/sha1" //nolint:gosec // WebSockets use it
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestTwentyTabsWithEvents opens a site behind a TLS gateway in 20 tabs, each with an EventSource. Each tab must still be able to
// fetch, and must receive the next event. This needs HTTP/2: with HTTP/1.1, a browser opens only six connections to a site, and the
// seventh tab would not load.
func TestTwentyTabsWithEvents(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	publish := make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("/site/page", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!DOCTYPE html><main><p></p></main><script>
			new EventSource("events").onmessage = event => document.querySelector("p").append(event.data)</script>`)
	})
	mux.HandleFunc("/site/events", func(w http.ResponseWriter, r *http.Request) {
		send := func(data string) {
			fmt.Fprintf(w, "data: %s\n\n", data)
			_ = http.NewResponseController(w).Flush() // a failure shows as missing text in the tab
		}
		w.Header().Set("Content-Type", "text/event-stream")
		send("first,")
		select {
		case <-publish:
			send("second")
		case <-r.Context().Done():
		}
		<-r.Context().Done()
	})
	mux.HandleFunc("/site/socket", func(w http.ResponseWriter, r *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return // the check in the tab then fails
		}
		defer c.Close()
		accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
		fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: %s\r\n\r\n\x81\x05hello",
			base64.StdEncoding.EncodeToString(accept[:]))
	})
	site := httptest.NewTLSServer(mux)
	t.Cleanup(site.Close)

	// The gateway serves the site's certificate, and trusts it.
	dir, pair := t.TempDir(), site.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	for name, content := range map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"holon.yaml": fmt.Appendf(nil, `
ca_file: tls.crt
gateway:
  tls: {cert_file: tls.crt, key_file: tls.key}
  routes: [{name: site, path: '/site/{rest...}', auth: none, streams: true, upgrade: true, upstreams: [{url: '%s'}]}]`, site.URL),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	n := startNode(t, dir, "front", "--config", filepath.Join(dir, "holon.yaml"))

	tabs := make([]*tab, 20)
	for i := range tabs {
		b := newTab(t, 400, false)
		callCDP(b, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
		b.do(chromedp.Navigate(strings.Replace(n.URL, "http:", "https:", 1) + "/site/page"))
		b.awaitText("p", "first,")
		tabs[i] = b
	}
	for _, b := range tabs {
		require.Equal(t, http.StatusOK, evalJS[int](b, "fetch('/health').then(response => response.status)"))
	}
	require.Equal(t, "hello", evalJS[string](tabs[0], `new Promise(done => {
		const socket = new WebSocket("wss://" + location.host + "/site/socket")
		socket.onmessage = socket.onclose = event => done(event.data ?? "closed")
	})`), "a WebSocket beside HTTP/2")
	close(publish)
	for _, b := range tabs {
		b.awaitText("p", "second")
		require.Equal(t, "first,second", evalJS[string](b, "document.querySelector('p').innerText"), "the stream was opened again")
	}
}
