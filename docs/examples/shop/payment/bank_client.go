package payment

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"holon/modules/order"
	"holon/transport/status"
)

// bankClient calls the bank's HTTP API.
type bankClient struct {
	url    string
	client *http.Client
}

func newBankClient(settings *Settings) bankClient {
	return bankClient{settings.Bank, &http.Client{Timeout: 2 * time.Second}}
}

// post asks the bank to reserve, capture or release the money for an order. The error's code tells holon what to do: Conflict fails a step
// at once, and Unavailable has it tried again without using up its retries.
func (b bankClient) post(ctx context.Context, action string, o order.Order) error {
	body, err := json.Marshal(map[string]any{"amount": o.Total, "currency": o.Currency})
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/payments/%s/%s", b.url, o.ID, action), bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := b.client.Do(r)
	if err != nil {
		return status.New(status.Unavailable, "", "the bank does not respond: check the setting payment.bank").WithCause(err)
	}
	_ = resp.Body.Close() // only the status matters
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusPaymentRequired:
		return status.New(status.Conflict, "declined", "the bank has declined the payment")
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return status.New(status.Unavailable, "", "the bank is down: it returns HTTP status %d", resp.StatusCode)
	}
	return fmt.Errorf("cannot %s the payment of order %s: the bank returned HTTP status %d", action, o.ID, resp.StatusCode)
}
