package rpc

import (
	"errors"
	"time"
)

// getRequest and user are the request and the response for holon and for HTTP with JSON. Package userpb has the gRPC equivalents.
type getRequest struct {
	ID string `json:"id"`
}

type user struct {
	ID          string           `json:"id"`
	Name        string           `json:"name"`
	Email       string           `json:"email"`
	CreatedAt   time.Time        `json:"created_at"`
	UpdatedAt   time.Time        `json:"updated_at"`
	Version     int64            `json:"version"`
	OrderCount  int64            `json:"order_count"`
	OrderTotals map[string]int64 `json:"order_totals"`
}

// testUser is the user that every server returns.
var testUser = user{
	ID: "01a206c4-8c3d-7c81-9ad9-f950c66cf283", Name: "Ada Lovelace", Email: "ada.lovelace@example.com",
	CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 678_901_000, time.UTC), UpdatedAt: time.Date(2026, 6, 7, 8, 9, 10, 111_213_000, time.UTC),
	Version: 3, OrderCount: 12, OrderTotals: map[string]int64{"EUR": 129_900, "USD": 4_997},
}

var errWrongUser = errors.New("the response is not the requested user")

// validateUser compares a response with testUser. It checks only what is cheap enough not to affect the measurement.
func validateUser(id, name, email string, created, updated time.Time, totals map[string]int64) error {
	if id != testUser.ID || name != testUser.Name || email != testUser.Email || !created.Equal(testUser.CreatedAt) || !updated.Equal(testUser.UpdatedAt) ||
		totals["EUR"] != testUser.OrderTotals["EUR"] || len(totals) != len(testUser.OrderTotals) {
		return errWrongUser
	}
	return nil
}
