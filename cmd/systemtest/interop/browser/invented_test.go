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

// Types of /pulse, as far as the tests invent it.
type (
	picture struct {
		Asked    string    `json:"asked"`
		Version  string    `json:"version"`
		Cluster  string    `json:"cluster"`
		Every    int       `json:"every_ms"`
		Modules  []string  `json:"modules"`
		Rows     []row     `json:"rows"`
		Lines    []line    `json:"lines"`
		Troubles []trouble `json:"troubles,omitempty"`
		Moves    []string  `json:"moves,omitempty"`
		Outlets  []object  `json:"outlets,omitempty"`
		Inlets   []object  `json:"inlets,omitempty"`
	}
	row struct {
		ID      string   `json:"id"`
		Nodes   int      `json:"nodes"`
		State   string   `json:"state"`
		Since   string   `json:"since,omitempty"`
		Why     string   `json:"why,omitempty"`
		Modules []module `json:"modules"`
	}
	module struct {
		Name  string `json:"name"`
		State string `json:"state"`
		Home  bool   `json:"home,omitempty"`
	}
	line struct {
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
	trouble struct {
		Text    string `json:"text"`
		Since   string `json:"since,omitempty"`
		Command string `json:"command,omitempty"`
	}
)

// invented stands before a real node and answers some paths by itself, so that the page can be shown what no test could bring about.
type invented struct {
	*httptest.Server
	behind  *node
	mu      sync.Mutex
	answers map[string]any
	// turned is closed when the picture changes.
	turned chan struct{}
	feeds  int
	// ordered are the paths and bodies of what was ordered with a key, of those orders that have an answer.
	ordered []string
}

// invent serves the console of a real node with these answers.
func invent(t testing.TB, first picture, answers map[string]any) *invented {
	t.Helper()
	behind := plainNode(t)
	at, err := url.Parse(behind.admin)
	require.NoError(t, err)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(at) }}
	s := &invented{behind: behind, answers: map[string]any{}, turned: make(chan struct{})}
	for path, answer := range answers {
		s.answers[path] = answer
	}
	s.answers["/pulse"] = first
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/pulse/feed" {
			s.feed(w, r)
			return
		}
		s.mu.Lock()
		answer, ok := s.answers[r.URL.Path]
		if ok && r.Method == http.MethodPost && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer console-") {
			body, _ := io.ReadAll(r.Body)
			s.ordered = append(s.ordered, r.URL.Path+" "+string(body))
		}
		s.mu.Unlock()
		if !ok {
			proxy.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(func() {
		s.CloseClientConnections() // a feed never ends by itself
		s.Close()
	})
	return s
}

// show has every open page get another picture.
func (s *invented) show(p picture) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers["/pulse"] = p
	close(s.turned)
	s.turned = make(chan struct{})
}

// watched is how many pages the feed has.
func (s *invented) watched() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.feeds
}

// orders are what was ordered with a key.
func (s *invented) orders() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ordered)
}

func (s *invented) feed(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	s.mu.Lock()
	s.feeds++
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.feeds--
		s.mu.Unlock()
	}()
	for {
		s.mu.Lock()
		text, _ := json.Marshal(s.answers["/pulse"])
		turned := s.turned
		s.mu.Unlock()
		if _, err := fmt.Fprintf(w, "event: map\ndata: %s\n\n", text); err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		select {
		case <-turned:
		case <-r.Context().Done():
			return
		}
	}
}

// three are the nodes of the tutorial, with some traffic.
func three() picture {
	return picture{
		Asked: "edge", Version: "0.1.0", Cluster: "byyqdh7j", Every: 1000, Modules: []string{"gateway", "order", "user", "registry"},
		Rows: []row{
			{ID: "edge", Nodes: 1, State: "ready", Modules: []module{{Name: "gateway", State: "ready"}, {Name: "registry", State: "ready"}}},
			{ID: "orders", Nodes: 1, State: "ready", Modules: []module{{Name: "order", State: "ready", Home: true}}},
			{ID: "users", Nodes: 1, State: "ready", Modules: []module{{Name: "user", State: "ready", Home: true}}},
		},
		Lines: []line{
			{Kind: "http", To: "edge/gateway", PerSecond: 41},
			{Kind: "call", From: "edge/gateway", To: "orders/order", Place: "remote", PerSecond: 12.5, Mean: 1.8},
			{Kind: "call", From: "edge/gateway", To: "users/user", Place: "remote", PerSecond: 28.1, Mean: 0.7},
			{Kind: "call", From: "orders/order", To: "users/user", Place: "remote", PerSecond: 12.4, Mean: 0.4},
			{Kind: "event", From: "orders/order", To: "users/user", Subscriber: "user.orders", Place: "remote", PerSecond: 12.1},
			{Kind: "event", From: "users/user", To: "orders/order", Subscriber: "order.customers", Place: "remote", PerSecond: 0.3},
		},
	}
}

// withBrokers is three with an outlet whose broker is away, one that works, and an inlet.
func withBrokers() picture {
	p := three()
	const away = "dial tcp 127.0.0.1:9093: connection refused"
	since := time.Now().Add(-time.Minute).Format(time.RFC3339)
	p.Outlets = []object{
		{"name": "partner", "module": "order", "kind": "webhook", "to": "https://partner.example/hooks", "topics": []string{"order.confirmed"}},
		{"name": "warehouse", "module": "order", "kind": "kafka", "to": "shop.orders at kafka-1:9093", "topics": []string{"order.created"}},
		{"name": "warehouse", "module": "user", "kind": "kafka", "to": "shop.orders at kafka-1:9093", "topics": []string{"user.created"},
			"since": since, "reason": away + markup, "dropped": 3},
	}
	p.Inlets = []object{{"name": "payments", "module": "order", "kind": "rabbitmq", "from": "queue payments", "topics": []string{"order.paid"},
		"state": "receiving", "stored": 1200, "repeated": 2, "parked": 1, "ignored": 0}}
	p.Lines = append(p.Lines,
		line{Kind: "event", From: "/inlet.payments", To: "orders/order", Place: "remote", PerSecond: 4},
		line{Kind: "event", From: "orders/order", To: "/outlet.partner", Subscriber: "outlet.partner", Place: "remote", PerSecond: 9, Parked: 2},
		line{Kind: "event", From: "orders/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", PerSecond: 12},
		line{Kind: "event", From: "users/user", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", Open: 52})
	p.Troubles = []trouble{{Text: "outlet warehouse cannot send: " + away, Since: since, Command: "holon events ls --subscriber outlet.warehouse"}}
	return p
}

// together is the same on one node.
func together() picture {
	p := three()
	p.Asked = "laptop"
	p.Rows = []row{{ID: "laptop", Nodes: 1, State: "ready", Modules: []module{
		{Name: "gateway", State: "ready"}, {Name: "order", State: "ready", Home: true}, {Name: "user", State: "ready", Home: true}, {Name: "registry", State: "ready"},
	}}}
	for i, l := range p.Lines {
		for _, end := range []*string{&l.From, &l.To} {
			if *end != "" {
				*end = "laptop/" + (*end)[lastSlash(*end)+1:]
			}
		}
		if l.Place != "" {
			l.Place = "local"
		}
		p.Lines[i] = l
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
