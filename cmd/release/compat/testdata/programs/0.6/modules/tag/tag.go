// Package tag is the contract of the tag module: all that other modules may know of it.
package tag

import (
	"context"
	"strconv"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract names the module, and lists the topics that it publishes.
var Contract = contract.Contract{Module: "tag", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasAdded}}

// WasAdded is published for each new tag. Events with the same key arrive in order.
var WasAdded = contract.Topic[Tag]{Name: "tag.added", Schema: 1, Key: func(t Tag) string { return strconv.FormatInt(t.ID, 10) }}

// Service has the module's methods. After you change it, run: go generate ./...
//
// To let another module call a method, add that module's name to callers. The gateway is the caller for routes.
type Service interface {
	// Add stores a new tag.
	//holon:callers=gateway
	Add(ctx context.Context, r AddRequest) (Tag, error)
	// Get returns a tag, or fails with status.NotFound.
	//holon:idempotent callers=gateway
	Get(ctx context.Context, r GetRequest) (Tag, error)
}

// AddRequest is the request of Service.Add.
type AddRequest struct {
	Name string `json:"name" minLength:"1" maxLength:"100"`
}

// GetRequest is the request of Service.Get.
type GetRequest struct {
	ID int64 `json:"id" path:"id"`
}

// Tag is the record that the module stores. The handler of WasAdded sets Noticed.
type Tag struct {
	ID      int64  `json:"id"`
	Name    string `json:"name"`
	Noticed bool   `json:"noticed"`
}
