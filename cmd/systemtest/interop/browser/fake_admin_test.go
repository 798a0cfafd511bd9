package browser

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These types mirror the response of the admin endpoint /pulse, with only the fields that the tests set.
type (
	clusterMap struct {
		ServedBy       string       `json:"asked"`
		Version        string       `json:"version"`
		Cluster        string       `json:"cluster"`
		IntervalMillis int          `json:"every_ms"`
		Modules        []string     `json:"modules"`
		Rows           []mapRow     `json:"rows"`
		Edges          []mapEdge    `json:"lines"`
		Problems       []mapProblem `json:"troubles,omitempty"`
		Moves          []string     `json:"moves,omitempty"`
		Outlets        []object     `json:"outlets,omitempty"`
		Inlets         []object     `json:"inlets,omitempty"`
		Dependencies   []object     `json:"dependencies,omitempty"`
		StuckWork      object       `json:"stuck_work,omitempty"`
	}
	mapRow struct {
		ID      string      `json:"id"`
		Nodes   int         `json:"nodes"`
		State   string      `json:"state"`
		Since   string      `json:"since,omitempty"`
		Why     string      `json:"why,omitempty"`
		Modules []mapModule `json:"modules"`
	}
	mapModule struct {
		Name  string `json:"name"`
		State string `json:"state"`
		Home  bool   `json:"home,omitempty"`
	}
	mapEdge struct {
		Kind       string  `json:"kind"`
		From       string  `json:"from,omitempty"`
		To         string  `json:"to"`
		Subscriber string  `json:"subscriber,omitempty"`
		Place      string  `json:"place,omitempty"`
		PerSecond  float64 `json:"per_second"`
		Failed     float64 `json:"failed_per_second,omitempty"`
		Mean       float64 `json:"mean_ms,omitempty"`
		Waiting    int     `json:"waiting,omitempty"`
		Open       int     `json:"open,omitempty"`
		Parked     int     `json:"parked,omitempty"`
	}
	mapProblem struct {
		Text    string `json:"text"`
		Since   string `json:"since,omitempty"`
		Command string `json:"command,omitempty"`
	}
)

// fakeAdmin is a proxy in front of a real node's admin port. It serves fixed responses for some paths, so that tests can show the
// console states that are hard to produce.
type fakeAdmin struct {
	*httptest.Server
	realNode  *node
	mu        sync.Mutex
	responses map[string]any
	// mapChanged is closed and replaced when the map changes.
	mapChanged chan struct{}
	openFeeds  int
	// posts has the path and body of each POST that had a console key and got a fixed response.
	posts []string
}

// startFakeAdmin starts a real node and a fakeAdmin in front of it. first is the initial map.
func startFakeAdmin(t testing.TB, first clusterMap, responses map[string]any) *fakeAdmin {
	t.Helper()
	realNode := startPlainNode(t)
	at, err := url.Parse(realNode.admin)
	require.NoError(t, err)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(at) }}
	s := &fakeAdmin{realNode: realNode, responses: map[string]any{}, mapChanged: make(chan struct{})}
	for path, response := range responses {
		s.responses[path] = response
	}
	s.responses["/pulse"] = first
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pulse/feed" {
			s.serveFeed(w, r)
			return
		}
		s.mu.Lock()
		response, ok := s.responses[r.URL.Path]
		if ok && r.Method == http.MethodPost && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer console-") {
			body, _ := io.ReadAll(r.Body)
			s.posts = append(s.posts, r.URL.Path+" "+string(body))
		}
		s.mu.Unlock()
		if !ok {
			proxy.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response)
	}))
	t.Cleanup(func() {
		s.CloseClientConnections() // Close would wait forever for an open feed
		s.Close()
	})
	return s
}

// setMap sends a new map to every open page.
func (s *fakeAdmin) setMap(p clusterMap) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses["/pulse"] = p
	close(s.mapChanged)
	s.mapChanged = make(chan struct{})
}

// setResponse replaces the fixed response for a path.
func (s *fakeAdmin) setResponse(path string, response any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses[path] = response
}

// countFeeds returns the number of pages that are connected to the map's feed.
func (s *fakeAdmin) countFeeds() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.openFeeds
}

// authorizedPosts returns the recorded POST requests.
func (s *fakeAdmin) authorizedPosts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.posts)
}

// serveFeed streams the map as server-sent events, once at the start and then after each change.
func (s *fakeAdmin) serveFeed(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	s.mu.Lock()
	s.openFeeds++
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.openFeeds--
		s.mu.Unlock()
	}()
	for {
		s.mu.Lock()
		text, _ := json.Marshal(s.responses["/pulse"])
		mapChanged := s.mapChanged
		s.mu.Unlock()
		if _, err := fmt.Fprintf(w, "event: map\ndata: %s\n\n", text); err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		select {
		case <-mapChanged:
		case <-r.Context().Done():
			return
		}
	}
}

// threeNodeMap returns the map of the tutorial's three nodes, with some traffic.
func threeNodeMap() clusterMap {
	return clusterMap{
		ServedBy: "edge", Version: "0.1.0", Cluster: "byyqdh7j", IntervalMillis: 1000, Modules: []string{"gateway", "order", "user", "registry"},
		Rows: []mapRow{
			{ID: "edge", Nodes: 1, State: "ready", Modules: []mapModule{{Name: "gateway", State: "ready"}, {Name: "registry", State: "ready"}}},
			{ID: "orders", Nodes: 1, State: "ready", Modules: []mapModule{{Name: "order", State: "ready", Home: true}}},
			{ID: "users", Nodes: 1, State: "ready", Modules: []mapModule{{Name: "user", State: "ready", Home: true}}},
		},
		Edges: []mapEdge{
			{Kind: "http", To: "edge/gateway", PerSecond: 41},
			{Kind: "call", From: "edge/gateway", To: "orders/order", Place: "remote", PerSecond: 12.5, Mean: 1.8},
			{Kind: "call", From: "edge/gateway", To: "users/user", Place: "remote", PerSecond: 28.1, Mean: 0.7},
			{Kind: "call", From: "orders/order", To: "users/user", Place: "remote", PerSecond: 12.4, Mean: 0.4},
			{Kind: "event", From: "orders/order", To: "users/user", Subscriber: "user.orders", Place: "remote", PerSecond: 12.1},
			{Kind: "event", From: "users/user", To: "orders/order", Subscriber: "order.customers", Place: "remote", PerSecond: 0.3},
		},
	}
}

// mapWithBrokers returns threeNodeMap with a working outlet, an outlet whose broker is down, and an inlet.
func mapWithBrokers() clusterMap {
	p := threeNodeMap()
	const away = "dial tcp 127.0.0.1:9093: connection refused"
	since := time.Now().Add(-time.Minute).Format(time.RFC3339)
	p.Outlets = []object{
		{"name": "partner", "module": "order", "kind": "webhook", "to": "https://partner.example/hooks", "topics": []string{"order.confirmed"}},
		{"name": "warehouse", "module": "order", "kind": "kafka", "to": "shop.orders at kafka-1:9093", "topics": []string{"order.created"}},
		{"name": "warehouse", "module": "user", "kind": "kafka", "to": "shop.orders at kafka-1:9093", "topics": []string{"user.created"},
			"since": since, "reason": away + hostileMarkup, "backlog": 52, "max_backlog": 50},
	}
	p.Inlets = []object{{"name": "payments", "module": "order", "kind": "rabbitmq", "from": "queue payments", "topics": []string{"order.paid"},
		"state": "receiving", "stored": 1200, "repeated": 2, "parked": 1, "ignored": 0}}
	p.Edges = append(p.Edges,
		mapEdge{Kind: "event", From: "/inlet.payments", To: "orders/order", Place: "remote", PerSecond: 4},
		mapEdge{Kind: "event", From: "orders/order", To: "/outlet.partner", Subscriber: "outlet.partner", Place: "remote", PerSecond: 9, Parked: 2},
		mapEdge{Kind: "event", From: "orders/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", PerSecond: 12},
		mapEdge{Kind: "event", From: "users/user", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", Open: 52})
	p.StuckWork = object{"outlet.partner": object{"parked_events": object{"outlet.partner": 2}}}
	p.Problems = []mapProblem{{Text: "outlet warehouse cannot send: " + away, Since: since, Command: "holon events ls --subscriber outlet.warehouse"}}
	return p
}

// singleNodeMap returns the modules and traffic of threeNodeMap on one node.
func singleNodeMap() clusterMap {
	p := threeNodeMap()
	p.ServedBy = "laptop"
	p.Rows = []mapRow{{ID: "laptop", Nodes: 1, State: "ready", Modules: []mapModule{
		{Name: "gateway", State: "ready"}, {Name: "order", State: "ready", Home: true}, {Name: "user", State: "ready", Home: true}, {Name: "registry", State: "ready"},
	}}}
	for i, l := range p.Edges {
		for _, end := range []*string{&l.From, &l.To} {
			if *end != "" {
				*end = "laptop/" + (*end)[lastSlash(*end)+1:]
			}
		}
		if l.Place != "" {
			l.Place = "local"
		}
		p.Edges[i] = l
	}
	return p
}

func lastSlash(s string) int {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] == '/' {
			return i
		}
	}
	return -1
}
