package shop

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// retryTimeout is how long a customer retries a request. On a busy machine, several outages in a row take more than a minute.
const retryTimeout = 5 * time.Minute

// customer is an HTTP client of the shop. It tolerates nodes that are down.
type customer struct {
	t          *testing.T
	url, token string
}

// placedOrder is an order as the public API returns it.
type placedOrder struct {
	ID, Status string
	Total      int64
}

// signUp registers a customer.
func signUp(t *testing.T, url string) *customer {
	t.Helper()
	c := &customer{t: t, url: url}
	account := map[string]string{"name": "Ada", "email": "ada@example.com", "password": "correct horse"}
	require.Equal(t, http.StatusCreated, c.request("POST", "/users", "", account, nil))
	var session struct {
		Token string `json:"access_token"`
	}
	delete(account, "name")
	require.Equal(t, http.StatusCreated, c.request("POST", "/sessions", "", account, &session))
	c.token = session.Token
	return c
}

// request sends a request and returns its status, or 0 if no complete response arrives. key is an optional idempotency key.
func (c *customer) request(method, path, key string, body, out any) int {
	c.t.Helper()
	text, err := json.Marshal(body)
	require.NoError(c.t, err)
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(text))
	require.NoError(c.t, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+c.token)
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil || out != nil && resp.StatusCode < 300 && json.Unmarshal(raw, out) != nil {
		return 0
	}
	return resp.StatusCode
}

// placeOrder places an order, and retries with the same idempotency key until it succeeds.
func (c *customer) placeOrder(key string, price int) placedOrder {
	c.t.Helper()
	var o placedOrder
	item := map[string]any{"sku": "book", "quantity": 1, "unit_price": price}
	body := map[string]any{"currency": "EUR", "items": []any{item}}
	require.Eventually(c.t, func() bool { return c.request("POST", "/orders", key, body, &o) == http.StatusCreated }, retryTimeout, 5*time.Millisecond)
	return o
}

// listOrders returns the first 200 orders of the customer.
func (c *customer) listOrders() []placedOrder {
	c.t.Helper()
	var page struct{ Items []placedOrder }
	require.Eventually(c.t, func() bool { return c.request("GET", "/orders?limit=200", "", nil, &page) == http.StatusOK }, retryTimeout, 5*time.Millisecond)
	return page.Items
}
