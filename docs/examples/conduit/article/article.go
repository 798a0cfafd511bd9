// Package article is the contract of the article module: articles with their tags, favorites and comments.
package article

import (
	"context"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "article", Major: 1, Methods: methods}

// Service is what the module answers, for the user of the request. Only its author may change or delete an article or a comment.
type Service interface {
	// List returns articles without their bodies, the newest first.
	//holon:idempotent
	List(ctx context.Context, r Filter) (Articles, error)
	//holon:idempotent
	Get(ctx context.Context, r Ref) (Article, error)
	Create(ctx context.Context, r Draft) (Article, error)
	// Update changes the fields that are not nil. A new title gives a new slug.
	Update(ctx context.Context, r Draft) (Article, error)
	Delete(ctx context.Context, r Ref) (Empty, error)
	//holon:idempotent
	Favor(ctx context.Context, r Favorite) (Article, error)
	// ListTags returns the tags that are used most.
	//holon:idempotent
	ListTags(ctx context.Context, r Empty) (Tags, error)
	// ListComments returns the comments of an article, the oldest first.
	//holon:idempotent
	ListComments(ctx context.Context, r Ref) (Comments, error)
	AddComment(ctx context.Context, r NewComment) (Comment, error)
	DeleteComment(ctx context.Context, r Ref) (Empty, error)
}

// Article is a text.
type Article struct {
	Slug           string    `json:"slug"`
	Title          string    `json:"title"`
	Description    string    `json:"description"`
	Body           string    `json:"body,omitempty"`
	TagList        []string  `json:"tagList"`
	CreatedAt      time.Time `json:"createdAt"`
	UpdatedAt      time.Time `json:"updatedAt"`
	Favorited      bool      `json:"favorited"`
	FavoritesCount int64     `json:"favoritesCount"`
	Author         Author    `json:"author"`
}

// Author is the profile of who wrote an article or a comment.
type Author struct {
	Username  string  `json:"username"`
	Bio       *string `json:"bio"`
	Image     *string `json:"image"`
	Following bool    `json:"following"`
}

// Comment is a reader's answer to an article.
type Comment struct {
	ID        int64     `json:"id"`
	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	Body      string    `json:"body"`
	Author    Author    `json:"author"`
}

// Articles are one page, and the number of those on all pages.
type Articles struct {
	Articles []Article `json:"articles"`
	Count    int64     `json:"articlesCount"`
}

// Comments are those of one article.
type Comments struct {
	Comments []Comment `json:"comments"`
}

// Tags are names of subjects.
type Tags struct {
	Tags []string `json:"tags"`
}

// Filter selects the articles that match all of its parts. Feed selects those of authors whom the user follows.
type Filter struct {
	Tag, Author, Favorited string
	Feed                   bool
	Limit, Offset          int64
}

// Ref names an article, or one of its comments.
type Ref struct {
	Slug    string
	Comment int64
}

// Draft is a new article, or the changes of the one that Slug names.
type Draft struct {
	Slug                     string
	Title, Description, Body *string
	// Tags replace the present ones if Retag is set.
	Tags  []string
	Retag bool
}

// Favorite says whether an article is among the user's favorites.
type Favorite struct {
	Slug string
	Is   bool
}

// NewComment is a new comment.
type NewComment struct{ Slug, Body string }

// Empty is a request or a reply with nothing to say.
type Empty struct{}
