package articlefx

import (
	"context"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"

	"conduit/api"
	"conduit/article"
)

// These types are the routes' inputs and outputs. Page and SlugParam are exported because huma ignores unexported embedded structs.
type (
	// Page has the query parameters for pagination.
	Page struct {
		Limit  int64 `query:"limit" minimum:"1" maximum:"100" default:"20"`
		Offset int64 `query:"offset" minimum:"0"`
	}
	// SlugParam is the path parameter that identifies an article.
	SlugParam struct {
		Slug string `path:"slug"`
	}
	listIn struct {
		Page
		Tag       string `query:"tag"`
		Author    string `query:"author"`
		Favorited string `query:"favorited"`
	}
	newArticle struct {
		Title       string   `json:"title" maxLength:"200"`
		Description string   `json:"description" maxLength:"2000"`
		Body        string   `json:"body"`
		TagList     []string `json:"tagList,omitempty" maxItems:"20"`
	}
	articleChanges struct {
		Title       api.Optional[string]   `json:"title,omitzero" maxLength:"200"`
		Description api.Optional[string]   `json:"description,omitzero" maxLength:"2000"`
		Body        api.Optional[string]   `json:"body,omitzero"`
		TagList     api.Optional[[]string] `json:"tagList,omitzero" maxItems:"20"`
	}
	newComment struct {
		Body string `json:"body" maxLength:"10000"`
	}
	articleBody[T any] struct {
		Article T `json:"article"`
	}
	commentBody[T any] struct {
		Comment T `json:"comment"`
	}
	createIn struct{ Body articleBody[newArticle] }
	updateIn struct {
		SlugParam
		Body articleBody[articleChanges]
	}
	addCommentIn struct {
		SlugParam
		Body commentBody[newComment]
	}
	deleteCommentIn struct {
		SlugParam
		ID int64 `path:"id"`
	}
	articleOut = web.JSON[articleBody[article.Article]]
)

const articlePath = "/api/articles/{slug}"

// These lists declare a route's possible errors for the OpenAPI document.
var notFoundCodes, authorOnlyCodes = []status.Code{status.NotFound}, []status.Code{status.NotFound, status.PermissionDenied}

// addRoutes adds the module's HTTP routes. Knows: true makes sign-in optional on a public route.
func addRoutes(a *web.API, s article.Service) {
	addReadRoutes(a, s)
	addWriteRoutes(a, s)
	addCommentRoutes(a, s)
}

func addReadRoutes(a *web.API, s article.Service) {
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/api/articles", ID: "list-articles", Summary: "List articles", Access: web.Public, Knows: true},
		func(ctx context.Context, in *listIn) (*web.JSON[article.Articles], error) {
			return web.Reply(s.List(ctx, article.Filter{Tag: in.Tag, Author: in.Author, Favorited: in.Favorited, Limit: in.Limit, Offset: in.Offset}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/api/articles/feed", ID: "get-feed", Summary: "List articles of followed users"},
		func(ctx context.Context, in *Page) (*web.JSON[article.Articles], error) {
			return web.Reply(s.List(ctx, article.Filter{Feed: true, Limit: in.Limit, Offset: in.Offset}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: articlePath, ID: "get-article", Summary: "Get an article", Access: web.Public, Knows: true, Codes: notFoundCodes},
		func(ctx context.Context, in *SlugParam) (*articleOut, error) {
			return articleResponse(s.Get(ctx, article.Ref{Slug: in.Slug}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/api/tags", ID: "list-tags", Summary: "List tags", Access: web.Public}, web.FromParams(s.ListTags))
}

func addWriteRoutes(a *web.API, s article.Service) {
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/api/articles", ID: "create-article", Summary: "Write an article", Status: http.StatusCreated},
		func(ctx context.Context, in *createIn) (*articleOut, error) {
			n := in.Body.Article
			return articleResponse(s.Create(ctx, article.Draft{Title: &n.Title, Description: &n.Description, Body: &n.Body, Tags: n.TagList, Retag: true}))
		})
	web.Add(a, web.Route{Method: http.MethodPut, Path: articlePath, ID: "update-article", Summary: "Change an article", Codes: authorOnlyCodes},
		func(ctx context.Context, in *updateIn) (*articleOut, error) {
			c := in.Body.Article
			draft := article.Draft{Slug: in.Slug, Title: c.Title.Value, Description: c.Description.Value, Body: c.Body.Value}
			if tags := c.TagList.Value; tags != nil {
				if *tags == nil {
					return nil, api.FieldError(status.Invalid, "tagList", "must be a list")
				}
				draft.Tags, draft.Retag = *tags, true
			}
			return articleResponse(s.Update(ctx, draft))
		})
	web.Add(a, web.Route{Method: http.MethodDelete, Path: articlePath, ID: "delete-article", Summary: "Delete an article", Status: http.StatusNoContent, Codes: authorOnlyCodes},
		func(ctx context.Context, in *SlugParam) (*struct{}, error) {
			_, err := s.Delete(ctx, article.Ref{Slug: in.Slug})
			return nil, err
		})
	setFavorite := func(favorite bool) func(context.Context, *SlugParam) (*articleOut, error) {
		return func(ctx context.Context, in *SlugParam) (*articleOut, error) {
			return articleResponse(s.Favor(ctx, article.Favorite{Slug: in.Slug, Is: favorite}))
		}
	}
	web.Add(a, web.Route{Method: http.MethodPost, Path: articlePath + "/favorite", ID: "favorite", Summary: "Add a favorite", Codes: notFoundCodes}, setFavorite(true))
	web.Add(a, web.Route{Method: http.MethodDelete, Path: articlePath + "/favorite", ID: "unfavorite", Summary: "Remove a favorite", Codes: notFoundCodes}, setFavorite(false))
}

func addCommentRoutes(a *web.API, s article.Service) {
	web.Add(a, web.Route{Method: http.MethodGet, Path: articlePath + "/comments", ID: "list-comments", Summary: "List comments", Access: web.Public, Knows: true, Codes: notFoundCodes},
		func(ctx context.Context, in *SlugParam) (*web.JSON[article.Comments], error) {
			return web.Reply(s.ListComments(ctx, article.Ref{Slug: in.Slug}))
		})
	web.Add(a, web.Route{Method: http.MethodPost, Path: articlePath + "/comments", ID: "add-comment", Summary: "Add a comment", Status: http.StatusCreated, Codes: notFoundCodes},
		func(ctx context.Context, in *addCommentIn) (*web.JSON[commentBody[article.Comment]], error) {
			c, err := s.AddComment(ctx, article.NewComment{Slug: in.Slug, Body: in.Body.Comment.Body})
			return web.Reply(commentBody[article.Comment]{c}, err)
		})
	web.Add(a, web.Route{Method: http.MethodDelete, Path: articlePath + "/comments/{id}", ID: "delete-comment", Summary: "Delete a comment",
		Status: http.StatusNoContent, Codes: authorOnlyCodes},
		func(ctx context.Context, in *deleteCommentIn) (*struct{}, error) {
			_, err := s.DeleteComment(ctx, article.Ref{Slug: in.Slug, Comment: in.ID})
			return nil, err
		})
}

func articleResponse(a article.Article, err error) (*articleOut, error) {
	return web.Reply(articleBody[article.Article]{a}, err)
}
