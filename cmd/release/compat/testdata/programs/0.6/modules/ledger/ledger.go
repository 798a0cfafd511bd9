// Package ledger is the contract of the module that docs/tenants.md shows. The declaration of tenants applies to a whole program, so only
// its test lists the module.
package ledger

import (
	"context"

	"github.com/google/uuid"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

var Tenant = contract.ContextValue[uuid.UUID]{Name: "tenant"}

var Contract = contract.Contract{Module: "ledger", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasPaid, IsLate}}

var (
	WasPaid = contract.Topic[Payment]{Name: "ledger.paid", Schema: 1, Key: func(p Payment) string { return p.Number }}
	IsLate  = contract.Topic[Bill]{Name: "ledger.late", Schema: 1, Key: func(b Bill) string { return b.Number }}
)

type Service interface {
	Add(ctx context.Context, r AddRequest) (Bill, error)
	//holon:idempotent
	List(ctx context.Context, r struct{}) ([]Bill, error)
}

type AddRequest struct {
	Number string        `json:"number"`
	Cents  int64         `json:"cents"`
	Once   contract.Once `json:"once"`
}

type Bill struct {
	Number string `json:"number"`
	Cents  int64  `json:"cents"`
	Sent   bool   `json:"sent"`
	Late   bool   `json:"late"`
}

type Payment struct {
	Customer uuid.UUID `json:"customer"`
	Number   string    `json:"number"`
}
