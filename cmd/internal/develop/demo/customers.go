package demo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"holon/transport/runtime/wake"
	"holon/transport/web"
)

const (
	// customerCount is the number of simulated customers.
	customerCount = 8
	// attemptTimeout limits one attempt of a request. It is longer than the gateway's own timeout.
	attemptTimeout = 15 * time.Second
	password       = "a demo has no secrets"
)

var (
	// retryableCodes are the HTTP statuses after which the same request may soon succeed. 0 stands for no response.
	retryableCodes = []int{0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	// retryBackoff is the delay before a retry if the response has no Retry-After header. A delay from that header is capped at
	// retryBackoff.Max.
	retryBackoff = wake.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
)

// Customers simulates customers who place and read orders through the public API. They retry as a good client does. After no response
// or a temporary error, they repeat the request with the same Idempotency-Key, and respect Retry-After.
type Customers struct {
	// url returns the gateway's current base URL.
	url      func() string
	client   *http.Client
	accounts []*customer
	running  sync.WaitGroup

	// mu guards stats.
	mu    sync.Mutex
	stats RequestStats
}

// RequestStats counts the customers' requests so far.
type RequestStats struct {
	// Succeeded and Failed count finished requests. Retries counts the attempts after the first one of each request.
	Succeeded, Retries, Failed int64
	// Retrying is the number of requests that are being retried now.
	Retrying int64
	// Orders counts the orders that were confirmed to a customer.
	Orders int64
	// MaxLatency is the duration of the slowest request, including its retries.
	MaxLatency time.Duration
	// LastError is the error of the latest failed request.
	LastError string
}

// customer is the account of one simulated customer.
type customer struct {
	id, email string
	token     atomic.Pointer[string]
	// unreadOrder is the ID of the order that the customer has just placed and reads next, or empty. Only the goroutine that places
	// the customer's orders uses it.
	unreadOrder string
}

// NewCustomers returns customers who send their requests to the gateway. The function baseURL returns its current address.
func NewCustomers(baseURL func() string) *Customers {
	return &Customers{url: baseURL, client: &http.Client{Timeout: attemptTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 2 * customerCount}}}
}

// Stats returns the counts so far.
func (c *Customers) Stats() RequestStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

// updateStats changes the stats under their lock.
func (c *Customers) updateStats(change func(*RequestStats)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.stats)
}

// Register creates the customers' accounts, and signs them in.
func (c *Customers) Register(ctx context.Context) error {
	for i := range customerCount {
		buyer := &customer{email: fmt.Sprintf("customer-%d@example.com", i+1)}
		var created struct{ ID string }
		registration := map[string]string{"name": fmt.Sprintf("Customer %d", i+1), "email": buyer.email, "password": password}
		if err := c.sendWithRetries(ctx, nil, http.MethodPost, "/users", registration, &created); err != nil {
			return fmt.Errorf("register a customer: %w", err)
		}
		buyer.id = created.ID
		if err := c.signIn(ctx, buyer); err != nil {
			return err
		}
		c.accounts = append(c.accounts, buyer)
	}
	return nil
}

func (c *Customers) signIn(ctx context.Context, buyer *customer) error {
	var session struct {
		Token string `json:"access_token"`
	}
	if err := c.sendWithRetries(ctx, nil, http.MethodPost, "/sessions", map[string]string{"email": buyer.email, "password": password}, &session); err != nil {
		return fmt.Errorf("sign a customer in: %w", err)
	}
	buyer.token.Store(&session.Token)
	return nil
}

// StartBuying starts the customers' traffic in the background, at the given total rate. When ctx ends, no new request starts. A
// request in progress continues until requestCtx ends.
//
// Each customer has two loops: one places and reads orders, and the other reads the account. So some requests still succeed while the
// order module is down.
func (c *Customers) StartBuying(ctx, requestCtx context.Context, requestsPerSecond int) {
	interval := time.Second * 2 * customerCount / time.Duration(requestsPerSecond)
	for i, buyer := range c.accounts {
		offset := interval * time.Duration(2*i) / (2 * customerCount) // spreads the customers over the interval
		c.running.Go(func() {
			c.sendPeriodically(ctx, offset, interval, func() error { return c.placeOrReadOrder(requestCtx, buyer) })
		})
		c.running.Go(func() {
			c.sendPeriodically(ctx, offset+interval/(2*customerCount), interval, func() error {
				return c.sendWithRetries(requestCtx, buyer, http.MethodGet, "/users/"+buyer.id, nil, &struct{}{})
			})
		})
	}
}

// Wait waits until the customers have finished their last requests, and closes the connections.
func (c *Customers) Wait() {
	c.running.Wait()
	c.client.CloseIdleConnections()
}

// sendPeriodically calls sendRequest once per interval until ctx ends, and counts each result in the statistics. The argument
// offset delays the first call further. If a call is slow, the missed intervals are skipped.
func (c *Customers) sendPeriodically(ctx context.Context, offset, interval time.Duration, sendRequest func() error) {
	_ = wake.Sleep(ctx, offset) // if ctx has ended, Every returns at once
	wake.Every(ctx, interval, func(context.Context) {
		began := time.Now()
		err := sendRequest()
		c.updateStats(func(t *RequestStats) {
			t.MaxLatency = max(t.MaxLatency, time.Since(began))
			switch {
			case err == nil:
				t.Succeeded++
			case !errors.Is(err, context.Canceled): // a canceled request means that the demo has ended
				t.Failed, t.LastError = t.Failed+1, err.Error()
			}
		})
	})
}

// placeOrReadOrder alternates between placing an order and reading that order back.
func (c *Customers) placeOrReadOrder(ctx context.Context, buyer *customer) error {
	if id := buyer.unreadOrder; id != "" {
		buyer.unreadOrder = ""
		return c.sendWithRetries(ctx, buyer, http.MethodGet, "/orders/"+id, nil, &struct{}{})
	}
	var placed struct{ ID string }
	err := c.sendWithRetries(ctx, buyer, http.MethodPost, "/orders", orderBody, &placed)
	if buyer.unreadOrder = placed.ID; err == nil {
		c.updateStats(func(t *RequestStats) { t.Orders++ })
	}
	return err
}

var orderBody = map[string]any{"currency": "EUR", "items": []map[string]any{{"sku": "book-1", "quantity": 2, "unit_price": 1999}}}

// CountOrders returns the sum of the order counts in the customers' accounts. The user module computes these counts from events alone,
// so the sum shows a lost or duplicated event.
func (c *Customers) CountOrders(ctx context.Context) (total int64, err error) {
	for _, buyer := range c.accounts {
		var account struct {
			Orders int64 `json:"order_count"`
		}
		if err := c.sendWithRetries(ctx, buyer, http.MethodGet, "/users/"+buyer.id, nil, &account); err != nil {
			return 0, err
		}
		total += account.Orders
	}
	return total, nil
}

// sendWithRetries sends a request, and retries it until it succeeds, fails permanently, or ctx ends. The argument caller is the
// signed-in customer, or nil for an anonymous request.
func (c *Customers) sendWithRetries(ctx context.Context, caller *customer, method, path string, body, out any) error {
	var raw []byte
	if body != nil {
		var err error
		if raw, err = json.Marshal(body); err != nil {
			return err
		}
	}
	key := uuid.New().String()
	for attempt := 0; ; attempt++ {
		if attempt == 1 {
			c.updateStats(func(t *RequestStats) { t.Retrying++ })
			defer c.updateStats(func(t *RequestStats) { t.Retrying-- })
		}
		if attempt > 0 {
			c.updateStats(func(t *RequestStats) { t.Retries++ })
		}
		code, retryAfter, err := c.sendOnce(ctx, caller, method, path, key, raw, out)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Canceled
		case code == http.StatusUnauthorized && caller != nil && attempt == 0: // a token expires after an hour
			if err := c.signIn(ctx, caller); err != nil {
				return err
			}
			continue
		case !slices.Contains(retryableCodes, code):
			return err
		}
		if wake.Sleep(ctx, min(cmp.Or(retryAfter, retryBackoff.Delay(attempt)), retryBackoff.Max)) != nil {
			return context.Canceled
		}
	}
}

// sendOnce sends a request once. code is 0 if there was no response. retryAfter is the response's Retry-After.
func (c *Customers) sendOnce(ctx context.Context, caller *customer, method, path, idempotencyKey string, body []byte, out any) (code int, retryAfter time.Duration, err error) {
	r, err := http.NewRequestWithContext(ctx, method, c.url()+path, bytes.NewReader(body))
	if err != nil {
		return 0, 0, err
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", idempotencyKey)
	}
	if caller != nil {
		r.Header.Set("Authorization", "Bearer "+*caller.token.Load())
	}
	resp, err := c.client.Do(r)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = resp.Body.Close() }() // the body was only read
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, 0, err
	}
	if resp.StatusCode < http.StatusBadRequest {
		if err := json.Unmarshal(raw, out); err != nil {
			return resp.StatusCode, 0, fmt.Errorf("%s %s: decode the response: %w", method, path, err)
		}
		return resp.StatusCode, 0, nil
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 without the header
	var p web.Problem
	_ = json.Unmarshal(raw, &p) // without a problem document, the status code is enough
	return resp.StatusCode, time.Duration(seconds) * time.Second, fmt.Errorf("%s %s: %d %s: %s", method, path, resp.StatusCode, p.Code, p.Detail)
}
