package payment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"holon/transport/status"
)

// bankTimeout is how long a step waits for the bank before it is tried again.
const bankTimeout = 2 * time.Second

// bank is the bank as the module sees it. Each request names the order, so that one which arrives twice is one.
type bank struct {
	url    string
	client *http.Client
}

var errDeclined = errors.New("the bank declines the payment")

func (b bank) reserve(ctx context.Context, id string, amount int64, currency string) error {
	code, err := b.ask(ctx, "reserve", id, map[string]any{"amount": amount, "currency": currency})
	switch {
	case err != nil:
		return err
	case code == http.StatusPaymentRequired:
		return errDeclined
	case code != http.StatusOK:
		return unexpected("reserve", id, code)
	}
	return nil
}

func (b bank) capture(ctx context.Context, id string) error { return b.do(ctx, "capture", id) }
func (b bank) release(ctx context.Context, id string) error { return b.do(ctx, "release", id) }

func (b bank) do(ctx context.Context, what, id string) error {
	code, err := b.ask(ctx, what, id, struct{}{})
	if err == nil && code != http.StatusOK {
		return unexpected(what, id, code)
	}
	return err
}

func unexpected(what, id string, code int) error {
	return fmt.Errorf("the bank answers %d to %s of order %s", code, what, id)
}

func (b bank) ask(ctx context.Context, what, id string, body any) (code int, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return 0, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/payments/%s/%s", b.url, id, what), bytes.NewReader(text))
	if err != nil {
		return 0, err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := b.client.Do(r)
	if err != nil { // Unavailable has all payments wait, and none is given up meanwhile
		return 0, status.New(status.Unavailable, "", "the bank does not answer").WithCause(err)
	}
	return resp.StatusCode, resp.Body.Close()
}
