// Package article is the contract of the article module: articles with their tags, favorites and comments.
package article

import (
	"context"
	"time"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract lists the module's methods.
var Contract = contract.Contract{Module: "article", Major: 1, Methods: methods}

// Service has the module's methods, which act for the signed-in user. Only the author may change or delete an article or a comment.
type Service interface {
	// List returns articles without their bodies, the newest first.
	//holon:idempotent
	List(ctx context.Context, r Filter) (Articles, error)
	//holon:idempotent
	Get(ctx context.Context, r Ref) (Article, error)
	Create(ctx context.Context, r Draft) (Article, error)
	// Update changes the fields that are not nil. Changing the title also changes the slug.
	Update(ctx context.Context, r Draft) (Article, error)
	Delete(ctx context.Context, r Ref) (Empty, error)
	//holon:idempotent
	Favor(ctx context.Context, r Favorite) (Article, error)
	// ListTags returns the 100 most used tags.
	//holon:idempotent
	ListTags(ctx context.Context, r Empty) (Tags, error)
	// ListComments returns up to 1,000 comments of an article, the oldest first.
	//holon:idempotent
	ListComments(ctx context.Context, r Ref) (Comments, error)
	AddComment(ctx context.Context, r NewComment) (Comment, error)
	DeleteComment(ctx context.Context, r Ref) (Empty, error)
}

// Article is a blog post. Favorited is true if the signed-in user has marked the post as a favorite.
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

// Author is the public profile of the user who wrote an article or a comment.
type Author struct {
	Username  string  `json:"username"`
	Bio       *string `json:"bio"`
	Image     *string `json:"image"`
	Following bool    `json:"following"`
}

// Comment is a reader's comment on an article.
type Comment struct {
	ID        int64     `json:"id"`
	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	Body      string    `json:"body"`
	Author    Author    `json:"author"`
}

// Articles is one page of a list of articles. Count is the total number of articles on all pages.
type Articles struct {
	Articles []Article `json:"articles"`
	Count    int64     `json:"articlesCount"`
}

// Comments is the list of an article's comments.
type Comments struct {
	Comments []Comment `json:"comments"`
}

// Tags is a list of the tags that authors have given to articles.
type Tags struct {
	Tags []string `json:"tags"`
}

// Filter selects the articles that match every field that is set. Author and Favorited are usernames. Feed selects the articles of authors
// whom the signed-in user follows.
type Filter struct {
	Tag, Author, Favorited string
	Feed                   bool
	Limit, Offset          int64
}

// Ref identifies an article by its slug. For DeleteComment, it also has the ID of a comment.
type Ref struct {
	Slug    string
	Comment int64
}

// Draft has the fields of a new article. For Update, it has the changes, and Slug identifies the article.
type Draft struct {
	Slug                     string
	Title, Description, Body *string
	// Tags replaces the article's tags if Retag is true.
	Tags  []string
	Retag bool
}

// Favorite is a request to add an article to the user's favorites. If the field Is is false, the request removes the article instead.
type Favorite struct {
	Slug string
	Is   bool
}

// NewComment is a request to add a comment to the article with the given slug.
type NewComment struct{ Slug, Body string }

// Empty is a request or reply without fields.
type Empty struct{}
