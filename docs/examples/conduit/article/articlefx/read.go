package articlefx

import (
	"context"
	"database/sql"
	"encoding/json"
	"maps"
	"slices"

	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/article"
	"conduit/profile"
	"conduit/query"
)

var errNoArticle = api.Fault(status.NotFound, "article", "not found")

func (s *service) Get(ctx context.Context, r article.Ref) (article.Article, error) {
	found, err := s.articles(ctx, "body", "slug = ?", r.Slug)
	if err != nil {
		return article.Article{}, err
	}
	if len(found) == 0 {
		return article.Article{}, errNoArticle
	}
	return found[0], nil
}

func (s *service) List(ctx context.Context, f article.Filter) (out article.Articles, err error) {
	where, args := "true", []any{}
	if f.Tag != "" {
		where, args = "id IN (SELECT article FROM tagged WHERE tag = ?)", append(args, f.Tag)
	}
	for _, part := range []struct {
		wanted bool
		who    profile.Query
		column string
	}{
		{f.Feed, profile.Query{Followed: true}, "(author"},
		{f.Author != "", profile.Query{Username: f.Author}, "(author"},
		{f.Favorited != "", profile.Query{Username: f.Favorited}, "id IN (SELECT article FROM favorites WHERE reader"},
	} {
		if !part.wanted {
			continue
		}
		found, err := s.profiles(ctx, part.who)
		if err != nil {
			return out, err
		}
		where += " AND " + query.In(part.column, slices.Collect(maps.Keys(found.ByID)), &args) + ")"
	}
	if err := s.db.QueryRowContext(ctx, "SELECT count(*) FROM articles WHERE "+where, args...).Scan(&out.Count); err != nil {
		return out, err
	}
	out.Articles, err = s.articles(ctx, "''", where+" ORDER BY id DESC LIMIT ? OFFSET ?", append(args, f.Limit, f.Offset)...)
	return out, err
}

// articles returns those that match a condition. body is what to select as their bodies.
func (s *service) articles(ctx context.Context, body, where string, args ...any) ([]article.Article, error) {
	list, ids := []article.Article{}, []string{}
	err := query.Each(ctx, s.db, `SELECT author, slug, title, description, `+body+`, tags, created_at, updated_at,
		EXISTS (SELECT 1 FROM favorites WHERE article = id AND reader = ?), (SELECT count(*) FROM favorites WHERE article = id)
		FROM articles WHERE `+where, append([]any{contract.PrincipalOf(ctx).Subject}, args...), func(row *sql.Rows) error {
		var a article.Article
		var author string
		var tags []byte
		if err := row.Scan(&author, &a.Slug, &a.Title, &a.Description, &a.Body, &tags, &a.CreatedAt, &a.UpdatedAt, &a.Favorited, &a.FavoritesCount); err != nil {
			return err
		}
		err := json.Unmarshal(tags, &a.TagList)
		list, ids = append(list, a), append(ids, author)
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, s.authors(ctx, ids, func(i int, a article.Author) { list[i].Author = a })
}

// authors calls set with the profile of each id, after one call of the module profile.
func (s *service) authors(ctx context.Context, ids []string, set func(int, article.Author)) error {
	found, err := s.profiles(ctx, profile.Query{IDs: ids})
	for i, id := range ids {
		set(i, article.Author(found.ByID[id]))
	}
	return err
}

// asAuthor fetches the user's profile before a write. A call that failed after the commit would be a 503, which promises that nothing was done.
func (s *service) asAuthor(ctx context.Context) (*service, error) {
	me, err := s.profiles(ctx, profile.Query{IDs: []string{contract.PrincipalOf(ctx).Subject}})
	return &service{s.db, func(context.Context, profile.Query) (profile.Found, error) { return me, nil }}, err
}

func (s *service) ListTags(ctx context.Context, _ article.Done) (article.Tags, error) {
	tags := []string{}
	err := query.Each(ctx, s.db, "SELECT tag FROM tagged GROUP BY tag ORDER BY count(*) DESC, max(article) DESC, tag LIMIT 100", nil, func(row *sql.Rows) error {
		tags = append(tags, "")
		return row.Scan(&tags[len(tags)-1])
	})
	return article.Tags{Tags: tags}, err
}
