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

// retryFor is how long a customer retries a request. On a busy machine, several outages in a row take more than a minute.
const retryFor = 5 * time.Minute

// customer orders from a shop, parts of which may be down.
type customer struct {
	t          *testing.T
	url, token string
}

// placed is an order as a customer sees it.
type placed struct {
	ID, Status string
	Total      int64
}

// signUp registers a customer.
func signUp(t *testing.T, url string) *customer {
	t.Helper()
	c := &customer{t: t, url: url}
	account := map[string]string{"name": "Ada", "email": "ada@example.com", "password": "correct horse"}
	require.Equal(t, http.StatusCreated, c.ask("POST", "/users", "", account, nil))
	var session struct {
		Token string `json:"access_token"`
	}
	delete(account, "name")
	require.Equal(t, http.StatusCreated, c.ask("POST", "/sessions", "", account, &session))
	c.token = session.Token
	return c
}

// ask returns 0 where the shop does not answer. key may be empty.
func (c *customer) ask(method, path, key string, body, out any) int {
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

// order places an order, and repeats it until it is answered.
func (c *customer) order(key string, price int) placed {
	c.t.Helper()
	var o placed
	item := map[string]any{"sku": "book", "quantity": 1, "unit_price": price}
	body := map[string]any{"currency": "EUR", "items": []any{item}}
	require.Eventually(c.t, func() bool { return c.ask("POST", "/orders", key, body, &o) == http.StatusCreated }, retryFor, 5*time.Millisecond)
	return o
}

// orders returns the first 200 orders of the customer.
func (c *customer) orders() []placed {
	c.t.Helper()
	var page struct{ Items []placed }
	require.Eventually(c.t, func() bool { return c.ask("GET", "/orders?limit=200", "", nil, &page) == http.StatusOK }, retryFor, 5*time.Millisecond)
	return page.Items
}
