// Package note is the contract of the module that docs/http.md, docs/modules.md and docs/data.md show.
package note

import (
	"context"
	"strconv"
	"time"

	"github.com/google/uuid"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

var Contract = contract.Contract{Module: "note", Major: 1, Methods: methods, Topics: []contract.AnyTopic{WasAdded}}

var WasAdded = contract.Topic[Note]{Name: "note.added", Schema: 1, Key: func(n Note) string { return strconv.FormatInt(n.ID, 10) }}

type Service interface {
	Add(ctx context.Context, r AddRequest) (Note, error)
	//holon:idempotent
	Get(ctx context.Context, r ID) (Note, error)
	//holon:idempotent name=retitle
	Rename(ctx context.Context, r RenameRequest) (struct{}, error)
	Remove(ctx context.Context, r ID) (struct{}, error)
	//holon:idempotent callers=node
	Purge(ctx context.Context, r PurgeRequest) (struct{}, error)
}

type Finder interface {
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (contract.Page[Note], error)
	//holon:idempotent nomiddleware
	Search(ctx context.Context, r SearchRequest) ([]string, error)
	// Describe returns the values of its request.
	//holon:idempotent
	Describe(ctx context.Context, r Filter) (Description, error)
	// Preview returns its request.
	//holon:idempotent
	Preview(ctx context.Context, r Layout) (Layout, error)
}

type Note struct {
	ID     int64  `json:"id"`
	Owner  string `json:"owner"`
	Author string `json:"author"`
	Title  string `json:"title"`
	Text   string `json:"text"`
	Draft  bool   `json:"draft"`
}

type ID struct {
	ID int64 `json:"id" path:"id"`
}

type AddRequest struct {
	Title string `json:"title" minLength:"1" maxLength:"20"`
	Text  string `json:"text,omitempty"`
	Draft bool   `json:"draft,omitempty"`
}

type RenameRequest struct {
	ID    int64  `json:"id" path:"id"`
	Title string `json:"title" minLength:"1" maxLength:"100"`
}

type PurgeRequest struct {
	Email string `json:"email"`
}

type ListRequest struct {
	contract.PageRequest
	Author string `json:"author,omitempty" query:"author"`
}

type SearchRequest struct {
	Word string `json:"word" query:"word"`
}

// Filter has each kind of parameter.
type Filter struct {
	Folder   uuid.UUID `json:"folder" path:"folder"`
	IDs      []int64   `json:"ids" query:"id"`
	Labels   []string  `json:"labels" query:"label,explode"`
	Exact    bool      `json:"exact" query:"exact"`
	Pinned   *bool     `json:"pinned" query:"pinned"`
	Since    time.Time `json:"since" query:"since"`
	Depth    int8      `json:"depth" query:"depth" default:"3" minimum:"0"`
	Order    string    `json:"order" query:"order" enum:"asc,desc" default:"asc"`
	Language string    `json:"language" header:"X-Language"`
	Theme    string    `json:"theme" cookie:"theme"`
}

type Description struct {
	Folder   string    `json:"folder"`
	IDs      []int64   `json:"ids"`
	Labels   []string  `json:"labels" nullable:"true"`
	Exact    bool      `json:"exact"`
	Pinned   *bool     `json:"pinned"`
	Since    time.Time `json:"since,omitzero"`
	Depth    int8      `json:"depth"`
	Order    string    `json:"order"`
	Language string    `json:"language"`
	Theme    string    `json:"theme"`
}

// Layout has the usual validation tags.
type Layout struct {
	Paper   string            `json:"paper" enum:"a4,letter"`
	Copies  int               `json:"copies,omitempty" default:"1" minimum:"0" maximum:"9"`
	Code    string            `json:"code,omitempty" pattern:"^[A-Z]{2}$"`
	Contact string            `json:"contact,omitempty" format:"email"`
	Due     time.Time         `json:"due,omitzero"`
	Columns []Column          `json:"columns" minItems:"1" maxItems:"2"`
	Extras  map[string]string `json:"extras,omitempty"`
}

type Column struct {
	Name  string `json:"name" minLength:"1" doc:"the column's heading"`
	Width uint8  `json:"width,omitempty" default:"10"`
}
