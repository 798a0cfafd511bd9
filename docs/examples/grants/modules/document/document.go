// Package document is the contract of the document module, which keeps the files that are attached to applications.
//
// The files' bytes never pass through a call. Clients send them to POST /files/{org}/?application=ID&name=NAME, and read them from
// a document's URL.
package document

import (
	"context"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract names the module, and lists the topics that it publishes.
var Contract = contract.Contract{Module: "document", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasDiscarded}}

// WasDiscarded is published when a document was removed, or its upload has not finished.
var WasDiscarded = contract.Topic[ID]{Name: "document.discarded", Schema: 1, Key: func(d ID) string { return d.ID }}

// Service has the module's methods. Whoever may see an application may read its documents.
type Service interface {
	// List returns the documents of an application, the oldest first.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (ListReply, error)
	// Remove takes a document from the user's own draft.
	Remove(ctx context.Context, r ID) (struct{}, error)
}

// Document describes a file.
type Document struct {
	ID            string    `json:"id"`
	ApplicationID int64     `json:"application_id"`
	Name          string    `json:"name"`
	ContentType   string    `json:"content_type"`
	Bytes         int64     `json:"bytes"`
	URL           string    `json:"url" doc:"where to download the file, whole or in ranges"`
	CreatedAt     time.Time `json:"created_at"`
}

// ID names a document.
type ID struct {
	ID string `json:"id" path:"id"`
}

// ListRequest names an application.
type ListRequest struct {
	ApplicationID int64 `json:"application_id" path:"id"`
}

// ListReply is the reply of Service.List.
type ListReply struct {
	Items []Document `json:"items"`
}
