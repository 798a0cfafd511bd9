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

	"github.com/google/uuid"

	"holon/transport/wake"
	"holon/transport/web"
)

const (
	// customers each buy and read by turns, so that what needs no order module goes on without it.
	customers = 8
	// patience is how long one attempt of a request may take: longer than the gateway's own.
	patience = 15 * time.Second
	password = "a demo has no secrets"
)

var (
	// retryableCodes are the HTTP statuses after which the same request may soon succeed. 0 stands for no response.
	retryableCodes = []int{0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	// retryBackoff is the delay before a retry if the response has no Retry-After. Its maximum also limits Retry-After.
	retryBackoff = wake.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
)

// Crowd is the customers. They do what a good client does: a request that got no answer, or one that says later, is made again after the
// time that the answer names, with the same Idempotency-Key.
type Crowd struct {
	// url is where the gateway is now.
	url    func() string
	client *http.Client
	people []*customer
	buying sync.WaitGroup

	// mu guards tally.
	mu    sync.Mutex
	tally Tally
}

// Tally is what has become of the requests so far.
type Tally struct {
	// Answered are requests that got what they were for, Retried are attempts beyond the first, Failed are requests given up.
	Answered, Retried, Failed int64
	// Waiting are those that are being tried again now.
	Waiting int64
	// Orders are those that were confirmed to a customer.
	Orders int64
	// Longest is how long the slowest request took, with its retries.
	Longest time.Duration
	// Fault is why the last one failed.
	Fault string
}

// customer is an account.
type customer struct {
	id, email string
	token     atomic.Pointer[string]
	// unreadOrder is the ID of the order that the customer reads next, or empty. Only the goroutine that buys uses it.
	unreadOrder string
}

// NewCrowd returns customers of the gateway that url names.
func NewCrowd(url func() string) *Crowd {
	return &Crowd{url: url, client: &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 2 * customers}}}
}

// Tally tells what has become of the requests.
func (c *Crowd) Tally() Tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tally
}

// record changes the tally under its lock.
func (c *Crowd) record(change func(*Tally)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.tally)
}

// Register makes the accounts.
func (c *Crowd) Register(ctx context.Context) error {
	for i := range customers {
		one := &customer{email: fmt.Sprintf("customer-%d@example.com", i+1)}
		var made struct{ ID string }
		who := map[string]string{"name": fmt.Sprintf("Customer %d", i+1), "email": one.email, "password": password}
		if err := c.ask(ctx, nil, http.MethodPost, "/users", who, &made); err != nil {
			return fmt.Errorf("register a customer: %w", err)
		}
		one.id = made.ID
		if err := c.signIn(ctx, one); err != nil {
			return err
		}
		c.people = append(c.people, one)
	}
	return nil
}

func (c *Crowd) signIn(ctx context.Context, one *customer) error {
	var session struct {
		Token string `json:"access_token"`
	}
	if err := c.ask(ctx, nil, http.MethodPost, "/sessions", map[string]string{"email": one.email, "password": password}, &session); err != nil {
		return fmt.Errorf("sign a customer in: %w", err)
	}
	one.token.Store(&session.Token)
	return nil
}

// Buy has the customers make so many requests a second until ctx ends. Requests that were begun are finished, for as long as finish lasts.
func (c *Crowd) Buy(ctx, finish context.Context, perSecond int) {
	pause := time.Second * 2 * customers / time.Duration(perSecond)
	for i, one := range c.people {
		turn := pause * time.Duration(2*i) / (2 * customers) // not all at once
		c.buying.Go(func() {
			c.steadily(ctx, turn, pause, func() error { return c.buyOrLook(finish, one) })
		})
		c.buying.Go(func() {
			c.steadily(ctx, turn+pause/(2*customers), pause, func() error { return c.ask(finish, one, http.MethodGet, "/users/"+one.id, nil, &struct{}{}) })
		})
	}
}

// Wait returns when the customers have finished what they began.
func (c *Crowd) Wait() {
	c.buying.Wait()
	c.client.CloseIdleConnections()
}

// steadily makes a request again and again, the first time after wait; what takes longer than the pause is not made up for.
func (c *Crowd) steadily(ctx context.Context, wait, pause time.Duration, do func() error) {
	_ = wake.Sleep(ctx, wait) // if ctx has ended, Every returns at once
	wake.Every(ctx, pause, func(context.Context) {
		began := time.Now()
		err := do()
		c.record(func(t *Tally) {
			t.Longest = max(t.Longest, time.Since(began))
			switch {
			case err == nil:
				t.Answered++
			case !errors.Is(err, context.Canceled): // which means that the demo has ended
				t.Failed, t.Fault = t.Failed+1, err.Error()
			}
		})
	})
}

// buyOrLook places an order, or reads the order that the previous call has placed.
func (c *Crowd) buyOrLook(ctx context.Context, one *customer) error {
	if id := one.unreadOrder; id != "" {
		one.unreadOrder = ""
		return c.ask(ctx, one, http.MethodGet, "/orders/"+id, nil, &struct{}{})
	}
	var placed struct{ ID string }
	err := c.ask(ctx, one, http.MethodPost, "/orders", basket, &placed)
	if one.unreadOrder = placed.ID; err == nil {
		c.record(func(t *Tally) { t.Orders++ })
	}
	return err
}

var basket = map[string]any{"currency": "EUR", "items": []map[string]any{{"sku": "book-1", "quantity": 2, "unit_price": 1999}}}

// Counted returns how many orders the accounts say they have. The user module learns of orders from events alone, and counts each once.
func (c *Crowd) Counted(ctx context.Context) (total int64, err error) {
	for _, one := range c.people {
		var account struct {
			Orders int64 `json:"order_count"`
		}
		if err := c.ask(ctx, one, http.MethodGet, "/users/"+one.id, nil, &account); err != nil {
			return 0, err
		}
		total += account.Orders
	}
	return total, nil
}

// ask makes a request until it has an answer that will not be another one soon.
func (c *Crowd) ask(ctx context.Context, by *customer, method, path string, body, out any) error {
	var raw []byte
	if body != nil {
		var err error
		if raw, err = json.Marshal(body); err != nil {
			return err
		}
	}
	key := uuid.NewString()
	for attempt := 0; ; attempt++ {
		if attempt == 1 {
			c.record(func(t *Tally) { t.Waiting++ })
			defer c.record(func(t *Tally) { t.Waiting-- })
		}
		if attempt > 0 {
			c.record(func(t *Tally) { t.Retried++ })
		}
		code, wait, err := c.once(ctx, by, method, path, key, raw, out)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Canceled
		case code == http.StatusUnauthorized && by != nil && attempt == 0: // a token is good for an hour
			if err := c.signIn(ctx, by); err != nil {
				return err
			}
			continue
		case !slices.Contains(retryableCodes, code):
			return err
		}
		if wake.Sleep(ctx, min(cmp.Or(wait, retryBackoff.Delay(attempt)), retryBackoff.Max)) != nil {
			return context.Canceled
		}
	}
}

// once makes a request. wait is the time that the answer asks for.
func (c *Crowd) once(ctx context.Context, by *customer, method, path, key string, body []byte, out any) (code int, wait time.Duration, err error) {
	r, err := http.NewRequestWithContext(ctx, method, c.url()+path, bytes.NewReader(body))
	if err != nil {
		return 0, 0, err
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", key)
	}
	if by != nil {
		r.Header.Set("Authorization", "Bearer "+*by.token.Load())
	}
	resp, err := c.client.Do(r)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = resp.Body.Close() }() // it was read or it does not matter
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, 0, err
	}
	if resp.StatusCode < http.StatusBadRequest {
		if err := json.Unmarshal(raw, out); err != nil {
			return resp.StatusCode, 0, fmt.Errorf("%s %s: read the answer: %w", method, path, err)
		}
		return resp.StatusCode, 0, nil
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 where it names none
	var p web.Problem
	_ = json.Unmarshal(raw, &p) // the status says enough where there is none
	return resp.StatusCode, time.Duration(seconds) * time.Second, fmt.Errorf("%s %s: %d %s: %s", method, path, resp.StatusCode, p.Code, p.Detail)
}
