package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"holon/cmd/internal/process/nodetest"
)

// balancer is a load balancer that sends each request to the next node. It starts before the nodes, whose settings may need its URL.
type balancer struct {
	// url has the host localhost, because browsers refuse passkeys for an IP address.
	url string

	mu    sync.Mutex
	nodes []*nodetest.Node
	// reads and steps count the requests. The steps of a sign-in have their own count, so that no two in a row reach the same node.
	reads, steps int
}

func startBalancer(t *testing.T) *balancer {
	t.Helper()
	b := &balancer{}
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(b.nodeFor(r.In).URL, "http://")})
		r.Out.Host = r.In.Host // the gateway compares the host with the page's origin
	}})
	t.Cleanup(server.Close)
	b.url = strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
	return b
}

// serve sets the nodes. Call it before the first request.
func (b *balancer) serve(nodes ...*nodetest.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes = nodes
}

func (b *balancer) nodeFor(r *http.Request) *nodetest.Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	count := &b.reads
	if r.Method != http.MethodGet || strings.HasSuffix(r.URL.Path, "/callback") {
		count = &b.steps
	}
	*count++
	return b.nodes[*count%len(b.nodes)]
}
