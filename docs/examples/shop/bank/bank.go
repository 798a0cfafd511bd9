// Package bank is a fake payment provider for tests and tutorials. It keeps payments in memory, and can simulate failures.
package bank

import (
	"encoding/json"
	"net/http"
	"sync"
)

// Payment is the bank's record of one order. Charges counts how often the customer was charged for the order.
type Payment struct {
	Amount   int64 `json:"amount"`
	Reserved bool  `json:"reserved"`
	Captured bool  `json:"captured"`
	Released bool  `json:"released"`
	Charges  int   `json:"charges"`
}

// Bank is an HTTP handler. POST /payments/{order}/{step} runs one step of a payment: reserve, capture or release. GET /payments lists all
// payments. The zero value is ready to use.
type Bank struct {
	// InjectFault, if set, is called before and after each step, with phase "before" or "after". If it returns an HTTP status other than 0,
	// the bank responds with that status. It may also block, to simulate a slow bank.
	InjectFault func(phase, step, orderID string) (code int)
	// MaxAmount is the highest amount that the bank accepts. Zero means no limit.
	MaxAmount int64

	mu       sync.Mutex
	payments map[string]*Payment
}

// Payments returns a copy of all payments, by order ID.
func (b *Bank) Payments() map[string]Payment {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]Payment, len(b.payments))
	for orderID, p := range b.payments {
		out[orderID] = *p
	}
	return out
}

// ServeHTTP serves the bank's API. Each step is idempotent: repeating a request has no further effect.
func (b *Bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /payments", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(b.Payments()) // fails only if the client has disconnected
	})
	mux.HandleFunc("POST /payments/{order}/{step}", func(w http.ResponseWriter, r *http.Request) {
		orderID, step := r.PathValue("order"), r.PathValue("step")
		if b.InjectFault != nil {
			if code := b.InjectFault("before", step, orderID); code != 0 {
				w.WriteHeader(code)
				return
			}
		}
		var request struct {
			Amount int64 `json:"amount"`
		}
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		code := b.applyStep(orderID, step, request.Amount)
		if b.InjectFault != nil {
			if faultCode := b.InjectFault("after", step, orderID); faultCode != 0 {
				code = faultCode // the step has taken effect, but the client sees a failure
			}
		}
		w.WriteHeader(code)
	})
	mux.ServeHTTP(w, r)
}

// applyStep runs one step of an order's payment, and returns the HTTP status for the response.
func (b *Bank) applyStep(orderID, step string, amount int64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.payments == nil {
		b.payments = make(map[string]*Payment)
	}
	p := b.payments[orderID]
	switch step {
	case "reserve":
		if b.MaxAmount > 0 && amount > b.MaxAmount {
			return http.StatusPaymentRequired
		}
		if p == nil {
			b.payments[orderID] = &Payment{Amount: amount, Reserved: true}
		}
		return http.StatusOK
	case "capture":
		if p == nil || p.Released {
			return http.StatusConflict
		}
		if !p.Captured {
			p.Captured = true
			p.Charges++
		}
		return http.StatusOK
	case "release":
		if p == nil { // store an empty record, so that a late request cannot reserve the money
			p = &Payment{}
			b.payments[orderID] = p
		}
		p.Released = true
		return http.StatusOK
	default:
		return http.StatusNotFound
	}
}
