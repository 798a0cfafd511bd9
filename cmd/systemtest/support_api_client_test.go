package systemtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// apiClient is an HTTP client for a node's public API or admin port. It sends token, if set, as the bearer token.
type apiClient struct {
	t     testing.TB
	url   string
	token string
	// client is http.DefaultClient if it is nil.
	client *http.Client
}

// apiResponse is a response with its complete body.
type apiResponse struct {
	code   int
	header http.Header
	body   []byte
}

// field returns a string field of a JSON body.
func (a apiResponse) field(t testing.TB, name string) string {
	t.Helper()
	var m map[string]any
	require.NoError(t, json.Unmarshal(a.body, &m), "%s", a.body)
	s, _ := m[name].(string)
	return s
}

// send sends a request. It returns an error only if no complete response arrives. headers are pairs of name and value.
func (p *apiClient) send(method, path, body string, headers ...string) (apiResponse, error) {
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, bytes.NewBufferString(body))
	if err != nil {
		return apiResponse{}, err
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	if p.token != "" {
		r.Header.Set("Authorization", "Bearer "+p.token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := cmp.Or(p.client, http.DefaultClient).Do(r)
	if err != nil {
		return apiResponse{}, err
	}
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return apiResponse{}, err
	}
	return apiResponse{resp.StatusCode, resp.Header, raw}, resp.Body.Close()
}

// expect sends a request, requires a status, and returns the response.
func (p *apiClient) expect(code int, method, path, body string, headers ...string) apiResponse {
	p.t.Helper()
	a, err := p.send(method, path, body, headers...)
	require.NoError(p.t, err)
	require.Equal(p.t, code, a.code, "%s %s: %s", method, path, a.body)
	return a
}

// register creates an account, signs in, and returns the account's id.
func (p *apiClient) register(email string) string {
	p.t.Helper()
	a := p.expect(201, "POST", "/users", `{"name":"Ada Lovelace","email":"`+email+`","password":"correct horse"}`)
	p.signIn(email)
	return a.field(p.t, "id")
}

func (p *apiClient) signIn(email string) {
	p.t.Helper()
	a := p.expect(201, "POST", "/sessions", `{"email":"`+email+`","password":"correct horse"}`)
	p.token = a.field(p.t, "access_token")
}

// orderBody returns the body of a client's nth order. The currency alternates.
func orderBody(n int) string {
	if n%2 == 0 {
		return oneBookOrder
	}
	return strings.Replace(oneBookOrder, "EUR", "JPY", 1)
}

type storedOrder struct {
	ID       string `json:"id"`
	Status   string `json:"status"`
	Currency string `json:"currency"`
	Total    int64  `json:"total"`
}

// allOrders returns the client's orders from all pages.
func (p *apiClient) allOrders() []storedOrder {
	p.t.Helper()
	var out []storedOrder
	for cursor := ""; ; {
		a := p.expect(200, "GET", "/orders?limit=200&cursor="+cursor, "")
		var page struct {
			Items      []storedOrder `json:"items"`
			NextCursor string        `json:"next_cursor"`
		}
		require.NoError(p.t, json.Unmarshal(a.body, &page))
		out = append(out, page.Items...)
		if cursor = page.NextCursor; cursor == "" {
			return out
		}
	}
}

// orderSums are the number and the totals of an account's orders that are not cancelled.
type orderSums struct {
	Count  int              `json:"order_count"`
	Totals map[string]int64 `json:"order_totals"`
}

// readSums returns the client's orders by id, their sums, and the sums that module user has counted from events.
func (p *apiClient) readSums(user string) (orders map[string]storedOrder, stored, counted orderSums) {
	p.t.Helper()
	orders, stored.Totals = make(map[string]storedOrder), make(map[string]int64)
	for _, o := range p.allOrders() {
		require.Zero(p.t, orders[o.ID], "listed twice") // NotContains would walk the whole map
		orders[o.ID] = o
		if o.Status != "cancelled" {
			stored.Count++
			stored.Totals[o.Currency] += o.Total
		}
	}
	require.NoError(p.t, json.Unmarshal(p.expect(200, "GET", "/users/"+user, "").body, &counted))
	return orders, stored, counted
}

// requireCounted returns the client's orders by id. It fails the test unless module user has counted exactly these.
func (p *apiClient) requireCounted(user string) map[string]storedOrder {
	p.t.Helper()
	orders, stored, counted := p.readSums(user)
	require.Equal(p.t, stored, counted, "module user's sums differ from the orders")
	return orders
}

// awaitCounted waits until module user has counted exactly the client's orders.
func (p *apiClient) awaitCounted(user string) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		_, stored, counted := p.readSums(user)
		return stored.Count == counted.Count && maps.Equal(stored.Totals, counted.Totals)
	}, 30*time.Second, 50*time.Millisecond, "module user's sums never match the orders")
}

// createLeaseKey creates an API key of ada@example.com that may lease any service.
func createLeaseKey(t *testing.T, dir string) string {
	t.Helper()
	return createLeaseKeyFor(t, dir, "ada@example.com", "leases")
}

func createLeaseKeyFor(t *testing.T, dir, owner, name string) string {
	t.Helper()
	out := runHolon(t, "apikey", "create", "--owner", owner, "--name", name, "--scope", "registry:*", "--data-dir", dir)
	return apiKeyPattern.FindString(out)
}

// apiKeyPattern matches an API key in the output of a command.
var apiKeyPattern = regexp.MustCompile(`holon_[a-z0-9]+_[a-z0-9]+`)

const oneBookOrder = `{"currency":"EUR","items":[{"sku":"book-1","quantity":1,"unit_price":4997}]}`

// sendOnce sends a request whose body cannot be read again, so that net/http does not resend it. It reports whether the response has
// the status code, and otherwise marks the test as failed.
func (p *apiClient) sendOnce(client *http.Client, method, path, body string, code int) bool {
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, io.NopCloser(strings.NewReader(body)))
	if err != nil {
		p.t.Error(err)
		return false
	}
	r.Header.Set("Authorization", "Bearer "+p.token)
	if body == "" {
		r.Body = nil
	} else {
		r.Header.Set("Content-Type", "application/json")
	}
	resp, err := client.Do(r)
	if err != nil {
		p.t.Errorf("%s %s is lost: %v", method, path, err)
		return false
	}
	raw, err := io.ReadAll(resp.Body)
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != code {
		p.t.Errorf("%s %s: %d %s %v", method, path, resp.StatusCode, raw, err)
		return false
	}
	return true
}
