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

// bankTimeout limits each request to the bank. After a timeout, the event is delivered again.
const bankTimeout = 2 * time.Second

// bankClient calls the bank's HTTP API. Each request has the order's ID, so that the bank can recognise a repeated request.
type bankClient struct {
	url    string
	client *http.Client
}

var errDeclined = errors.New("the bank declined the payment")

// reserve holds the amount in the customer's account. It returns errDeclined if the bank refuses.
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

// capture charges the amount that was reserved for an order.
func (b bankClient) capture(ctx context.Context, orderID string) error {
	return b.runStep(ctx, "capture", orderID)
}

// release gives the money for an order back to the customer.
func (b bankClient) release(ctx context.Context, orderID string) error {
	return b.runStep(ctx, "release", orderID)
}

// runStep requests a step that has no parameters. Any HTTP status other than 200 is an error.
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

// post sends the request for one step of a payment, and returns the HTTP status.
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
	if err != nil { // with Unavailable, all payments wait for the bank, and none runs out of retries
		return 0, status.New(status.Unavailable, "", "the bank does not respond: check the setting payment.bank").WithCause(err)
	}
	return resp.StatusCode, resp.Body.Close()
}
