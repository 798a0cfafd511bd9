// Package thing is the contract of the thing module: all that other modules may know of it.
package thing

import (
	"context"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract names the module.
var Contract = contract.Contract{Module: "thing", Major: 1, Methods: methods}

// Service has the module's methods. After you change it, run: go generate ./...
//
// To let another module call a method, add that module's name to callers. The gateway is the caller for routes.
type Service interface {
	// Get returns a thing whose name is that of the request, in capitals.
	//holon:idempotent callers=gateway
	Get(ctx context.Context, r GetRequest) (Thing, error)
}

// GetRequest is the request of Service.Get.
type GetRequest struct {
	Name string `json:"name" path:"name"`
}

// Thing is the reply of Service.Get.
type Thing struct {
	Name string `json:"name"`
}
