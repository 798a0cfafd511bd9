// Package budget is the contract of the budget module, which keeps each foundation's funds and pays grants from them.
package budget

import (
	"context"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract names the module.
var Contract = contract.Contract{Module: "budget", Major: 1, Methods: methods}

// Service manages the funds of the context's foundation.
type Service interface {
	// AddFund fails with "name_taken" if a fund has the name.
	AddFund(ctx context.Context, r AddFundRequest) (Fund, error)
	// ListFunds returns all funds, the oldest first.
	//holon:idempotent callers=gateway,application
	ListFunds(ctx context.Context, r struct{}) (FundList, error)
	// ListPayouts returns a fund's payouts, the oldest first.
	//holon:idempotent
	ListPayouts(ctx context.Context, r FundRequest) (PayoutList, error)
}

// Awards moves the money of grants. An application has at most one award, so each method is safe to repeat.
type Awards interface {
	// Reserve sets the money aside. It fails with "fund_exhausted", or with "award_released" after Release.
	//holon:idempotent callers=application
	Reserve(ctx context.Context, r Award) (struct{}, error)
	// Release returns reserved money to its fund. It succeeds if nothing is reserved.
	//holon:idempotent callers=application
	Release(ctx context.Context, r Award) (struct{}, error)
	// Pay records the payout of reserved money.
	//holon:idempotent callers=application
	Pay(ctx context.Context, r Award) (struct{}, error)
}

// Fund is an amount of money for one purpose.
type Fund struct {
	ID             int64  `json:"id"`
	Name           string `json:"name"`
	Cents          int64  `json:"cents"`
	AvailableCents int64  `json:"available_cents" doc:"what is neither reserved nor paid"`
}

// FundList is the reply of Service.ListFunds.
type FundList struct {
	Items []Fund `json:"items"`
}

// AddFundRequest describes a new fund.
type AddFundRequest struct {
	Name  string `json:"name" minLength:"1" maxLength:"100"`
	Cents int64  `json:"cents" minimum:"1" maximum:"100000000000"`
}

// FundRequest names a fund.
type FundRequest struct {
	ID int64 `json:"id" path:"id"`
}

// Payout is money that has left a fund.
type Payout struct {
	ApplicationID int64     `json:"application_id"`
	Cents         int64     `json:"cents"`
	PaidAt        time.Time `json:"paid_at"`
}

// PayoutList is the reply of Service.ListPayouts.
type PayoutList struct {
	Items []Payout `json:"items"`
}

// Award is the money that a fund gives to an application.
type Award struct {
	ApplicationID int64 `json:"application_id"`
	FundID        int64 `json:"fund_id"`
	Cents         int64 `json:"cents"`
}
