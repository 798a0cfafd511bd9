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

// bankClient is the bank as the module sees it. Each request names the order, so that one which arrives twice is one.
type bankClient struct {
	url    string
	client *http.Client
}

var errDeclined = errors.New("the bank declined the payment")

func (b bankClient) reserve(ctx context.Context, orderID string, amount int64, currency string) error {
	code, err := b.post(ctx, "reserve", orderID, map[string]any{"amount": amount, "currency": currency})
	switch {
	case err != nil:
		return err
	case code == http.StatusPaymentRequired:
		return errDeclined
	case code != http.StatusOK:
		return unexpectedStatusError("reserve", orderID, code)
	}
	return nil
}

func (b bankClient) capture(ctx context.Context, orderID string) error {
	return b.runStep(ctx, "capture", orderID)
}
func (b bankClient) release(ctx context.Context, orderID string) error {
	return b.runStep(ctx, "release", orderID)
}

func (b bankClient) runStep(ctx context.Context, step, orderID string) error {
	code, err := b.post(ctx, step, orderID, struct{}{})
	if err == nil && code != http.StatusOK {
		return unexpectedStatusError(step, orderID, code)
	}
	return err
}

func unexpectedStatusError(step, orderID string, code int) error {
	return fmt.Errorf("cannot %s the payment of order %s: the bank returned HTTP status %d", step, orderID, code)
}

func (b bankClient) post(ctx context.Context, step, orderID string, body any) (code int, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return 0, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/payments/%s/%s", b.url, orderID, step), bytes.NewReader(text))
	if err != nil {
		return 0, err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := b.client.Do(r)
	if err != nil { // Unavailable has all payments wait, and none is given up meanwhile
		return 0, status.New(status.Unavailable, "", "the bank does not respond: check the setting payment.bank").WithCause(err)
	}
	return resp.StatusCode, resp.Body.Close()
}
