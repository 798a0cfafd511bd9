package main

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

// bankMaxAmount is the highest order total that the bank accepts in these tests.
const bankMaxAmount = 900

// retryTimeout is how long a customer retries a request. On a busy machine, several outages in a row take more than a minute.
const retryTimeout = 5 * time.Minute

// customer is an HTTP client of the shop. Parts of the shop may be down while it sends requests.
type customer struct {
	t          *testing.T
	url, token string
}

// placedOrder is an order as the API returns it.
type placedOrder struct {
	ID, Status string
	Total      int64
}

// send sends one request, decodes a successful response into out, and returns the HTTP status. It returns 0 if there is no usable response.
// key is the Idempotency-Key, and may be empty.
func (c *customer) send(method, path, key string, body, out any) int {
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

// placeOrder places an order, and retries with the same idempotency key until the request succeeds.
func (c *customer) placeOrder(key string, price int) placedOrder {
	c.t.Helper()
	var o placedOrder
	item := map[string]any{"sku": "book", "quantity": 1, "unit_price": price}
	body := map[string]any{"currency": "EUR", "items": []any{item}}
	require.Eventually(c.t, func() bool { return c.send("POST", "/orders", key, body, &o) == http.StatusCreated }, retryTimeout, 5*time.Millisecond)
	return o
}

// listOrders returns all orders of the customer.
func (c *customer) listOrders() (all []placedOrder) {
	c.t.Helper()
	for cursor := ""; ; {
		var page struct {
			Items []placedOrder
			Next  string `json:"next_cursor"`
		}
		require.Eventually(c.t, func() bool { return c.send("GET", "/orders?limit=200&cursor="+cursor, "", nil, &page) == http.StatusOK },
			retryTimeout, 5*time.Millisecond)
		all = append(all, page.Items...)
		if cursor = page.Next; cursor == "" {
			return all
		}
	}
}
