// Package bank is a payment provider for tests and for trying things out. It keeps its accounts in memory, and misbehaves as it is told.
package bank

import (
	"encoding/json"
	"net/http"
	"sync"
)

// Payment is what a bank knows of an order. Charges counts how often money was taken for it.
type Payment struct {
	Amount   int64 `json:"amount"`
	Reserved bool  `json:"reserved"`
	Captured bool  `json:"captured"`
	Released bool  `json:"released"`
	Charges  int   `json:"charges"`
}

// Bank answers POST /payments/{order}/{reserve,capture,release}, and GET /payments with all that it knows.
type Bank struct {
	// InjectFault is asked before and after each request does its work. What it returns is answered instead, 0 for nothing; it may also take its time.
	InjectFault func(phase, step, orderID string) (code int)
	// MaxAmount is the highest amount that is not declined, 0 for any.
	MaxAmount int64

	mu       sync.Mutex
	payments map[string]*Payment
}

// Payments are all that the bank knows.
func (b *Bank) Payments() map[string]Payment {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]Payment, len(b.payments))
	for orderID, p := range b.payments {
		out[orderID] = *p
	}
	return out
}

// ServeHTTP does a step once, however often it is asked for.
func (b *Bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /payments", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(b.Payments()) // a client that is gone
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
				code = faultCode // it is done, and the client does not know
			}
		}
		w.WriteHeader(code)
	})
	mux.ServeHTTP(w, r)
}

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
		if p == nil { // nothing will be reserved for it any more
			p = &Payment{}
			b.payments[orderID] = p
		}
		p.Released = true
		return http.StatusOK
	default:
		return http.StatusNotFound
	}
}
