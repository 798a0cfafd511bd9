// Package orderapi has the HTTP API that the programs ../peer and ../team share: its tokens, its JSON and its validation. The two
// programs then differ only in how they store orders and count them.
package orderapi

import (
	"crypto/sha256"
	"encoding/json"
	"io"
	"net/http"
	"time"
	"uuid"
)

// Item is one line of an order.
type Item struct {
	SKU       string `json:"sku"`
	Quantity  int32  `json:"quantity"`
	UnitPrice int32  `json:"unit_price"`
}

// Order is the body of a request to POST /orders, and of its response.
type Order struct {
	ID        string    `json:"id"`
	UserID    string    `json:"user_id"`
	Status    string    `json:"status"`
	Currency  string    `json:"currency"`
	Items     []Item    `json:"items"`
	Total     int64     `json:"total"`
	CreatedAt time.Time `json:"created_at"`
}

// User is the response to GET /users/{id}.
type User struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Email       string `json:"email"`
	OrderCount  int64  `json:"order_count"`
	OrderTotals struct {
		EUR int64
	} `json:"order_totals"`
}

// OrderRequest is a valid request to place an order.
type OrderRequest struct {
	Order
	// Key is the idempotency key. Hash identifies the request's body, which a repeated request must not change.
	Key  string
	Hash [sha256.Size]byte
	// Response is the order as JSON.
	Response []byte
}

// readOrder validates a request, and fills in the fields of the order that the server sets.
func readOrder(r *http.Request, userID string) (*OrderRequest, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	o := &OrderRequest{Key: r.Header.Get("Idempotency-Key"), Hash: sha256.Sum256(body)}
	if err != nil || o.Key == "" || json.Unmarshal(body, &o.Order) != nil || o.Currency != "EUR" || len(o.Items) == 0 {
		return nil, ErrInvalid
	}
	o.UserID, o.Status, o.Total, o.CreatedAt = userID, "created", 0, time.Now()
	for _, i := range o.Items {
		if i.SKU == "" || i.Quantity < 1 || i.UnitPrice < 0 {
			return nil, ErrInvalid
		}
		o.Total += int64(i.Quantity) * int64(i.UnitPrice)
	}
	o.ID = uuid.NewV7().String()
	o.Response, err = json.Marshal(o.Order)
	return o, err
}
