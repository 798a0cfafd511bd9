// Package note is the contract of the note module, which stores short texts. docs/modules.md quotes its code.
package note

import (
	"context"
	"strconv"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract lists the module's methods and topics.
var Contract = contract.Contract{Module: "note", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasAdded}}

// Service has the module's methods.
type Service interface {
	// Add stores a note of the signed-in user.
	Add(ctx context.Context, r AddRequest) (Note, error)
	// Get returns a note. Only its author can get a draft.
	//holon:idempotent
	Get(ctx context.Context, r ID) (Note, error)
	// Remove deletes a note, whoever wrote it.
	//holon:idempotent
	Remove(ctx context.Context, r ID) (struct{}, error)
	// Purge deletes all notes of an account.
	//holon:idempotent callers=node
	Purge(ctx context.Context, r PurgeRequest) (struct{}, error)
}

// WasAdded is the topic that gets an event for each new note.
var WasAdded = contract.Topic[Note]{
	Name: "note.added", Schema: 1,
	Key:     func(n Note) string { return strconv.FormatInt(n.ID, 10) },
	Version: func(Note) int64 { return 1 }, // a note never changes
}

// Note is a user's text. Owner is the user's account ID, and Author is the user's name.
type Note struct {
	ID     int64  `json:"id"`
	Owner  string `json:"owner"`
	Author string `json:"author"`
	Title  string `json:"title"`
	Text   string `json:"text"`
	Draft  bool   `json:"draft"`
}

// AddRequest has the fields of a new note. The gateway validates the HTTP request body against the struct tags.
type AddRequest struct {
	Title string `json:"title" minLength:"1" maxLength:"100"`
	Text  string `json:"text"`
	Draft bool   `json:"draft,omitempty"`
}

// ID identifies a note.
type ID struct {
	ID int64 `json:"id" path:"id"`
}

// PurgeRequest identifies the account whose notes Purge deletes.
type PurgeRequest struct {
	Email string `json:"email"`
}
