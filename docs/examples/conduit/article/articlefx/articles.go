package articlefx

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/article"
	"conduit/profile"
	"conduit/query"
)

var errNoArticle = api.FieldError(status.NotFound, "article", "not found")

func (s *service) Get(ctx context.Context, r article.Ref) (article.Article, error) {
	found, err := s.queryArticles(ctx, "body", "slug = ?", r.Slug)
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
	for _, filter := range []struct {
		enabled   bool
		users     profile.Query
		condition string
	}{
		{f.Feed, profile.Query{Followed: true}, "author IN (%s)"},
		{f.Author != "", profile.Query{Username: f.Author}, "author IN (%s)"},
		{f.Favorited != "", profile.Query{Username: f.Favorited}, "id IN (SELECT article FROM favorites WHERE reader IN (%s))"},
	} {
		if !filter.enabled {
			continue
		}
		found, err := s.findProfiles(ctx, filter.users)
		if err != nil {
			return out, err
		}
		where += " AND " + fmt.Sprintf(filter.condition, query.Placeholders(slices.Collect(maps.Keys(found.ByID)), &args))
	}
	if err := s.db.QueryRowContext(ctx, "SELECT count(*) FROM articles WHERE "+where, args...).Scan(&out.Count); err != nil {
		return out, err
	}
	out.Articles, err = s.queryArticles(ctx, "''", where+" ORDER BY id DESC LIMIT ? OFFSET ?", append(args, f.Limit, f.Offset)...)
	return out, err
}

func (s *service) ListTags(ctx context.Context, _ article.Empty) (article.Tags, error) {
	tags := []string{}
	err := query.EachRow(ctx, s.db, "SELECT tag FROM tagged GROUP BY tag ORDER BY count(*) DESC, max(article) DESC, tag LIMIT 100", nil, func(row *sql.Rows) error {
		tags = append(tags, "")
		return row.Scan(&tags[len(tags)-1])
	})
	return article.Tags{Tags: tags}, err
}

func (s *service) Create(ctx context.Context, r article.Draft) (article.Article, error) {
	return s.saveDraft(ctx, r, func(ctx context.Context) (id int64, err error) {
		err = s.db.QueryRowContext(ctx, `INSERT INTO articles (slug, author, title, description, body, tags) VALUES (?, ?, '', '', '', '[]') RETURNING id`,
			rand.Text(), contract.PrincipalOf(ctx).Subject).Scan(&id)
		return id, err
	})
}

func (s *service) Update(ctx context.Context, r article.Draft) (article.Article, error) {
	return s.saveDraft(ctx, r, func(ctx context.Context) (int64, error) { return s.findOwnArticle(ctx, r.Slug) })
}

func (s *service) Delete(ctx context.Context, r article.Ref) (article.Empty, error) {
	id, err := s.findOwnArticle(ctx, r.Slug)
	if err == nil {
		_, err = s.db.ExecContext(ctx, "DELETE FROM articles WHERE id = ?", id)
	}
	return article.Empty{}, err
}

func (s *service) Favor(ctx context.Context, r article.Favorite) (article.Article, error) {
	statement := "DELETE FROM favorites WHERE reader = ? AND article IN (SELECT id FROM articles WHERE slug = ?)"
	if r.Is {
		statement = "INSERT INTO favorites (reader, article) SELECT ?, id FROM articles WHERE slug = ? ON CONFLICT DO NOTHING"
	}
	if _, err := s.db.ExecContext(ctx, statement, contract.PrincipalOf(ctx).Subject, r.Slug); err != nil {
		return article.Article{}, err
	}
	return s.Get(ctx, article.Ref{Slug: r.Slug})
}

// saveDraft writes a draft to an article in one transaction. articleID runs first in that transaction, to find or create the article.
func (s *service) saveDraft(ctx context.Context, r article.Draft, articleID func(context.Context) (int64, error)) (article.Article, error) {
	s, err := s.withAuthorPreloaded(ctx)
	if err := cmp.Or(api.CheckNotBlank("title", r.Title), api.CheckNotBlank("description", r.Description), api.CheckNotBlank("body", r.Body), err); err != nil {
		return article.Article{}, err
	}
	var slug string
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		id, err := articleID(ctx)
		if err == nil && r.Retag {
			err = s.replaceTags(ctx, id, r.Tags)
		}
		if err == nil && r.Title != nil {
			_, err = s.db.ExecContext(ctx, "UPDATE articles SET title = $1, slug = $2 WHERE id = $3 AND title <> $1", *r.Title, makeSlug(*r.Title, id), id)
		}
		if err != nil {
			return err
		}
		return s.db.QueryRowContext(ctx, `UPDATE articles SET description = coalesce(?, description), body = coalesce(?, body), updated_at = now()
			WHERE id = ? RETURNING slug`, r.Description, r.Body, id).Scan(&slug)
	})
	if err != nil {
		return article.Article{}, err
	}
	return s.Get(ctx, article.Ref{Slug: slug})
}

// replaceTags sets an article's tags in both places: the column articles.tags for display, and the table tagged for searching.
func (s *service) replaceTags(ctx context.Context, id int64, tags []string) error {
	if slices.ContainsFunc(tags, func(tag string) bool { return tag == "" || len(tag) > 100 }) { // PostgreSQL limits the size of indexed values
		return api.FieldError(status.Invalid, "tagList", "must have tags of 1 to 100 bytes")
	}
	tags = slices.Compact(slices.Sorted(slices.Values(tags)))
	list, err := json.Marshal(append([]string{}, tags...))
	if err == nil {
		_, err = s.db.ExecContext(ctx, "UPDATE articles SET tags = ? WHERE id = ?", json.RawMessage(list), id)
	}
	if err == nil {
		_, err = s.db.ExecContext(ctx, "DELETE FROM tagged WHERE article = ?", id)
	}
	for i := 0; i < len(tags) && err == nil; i++ {
		_, err = s.db.ExecContext(ctx, "INSERT INTO tagged (article, tag) VALUES (?, ?)", id, tags[i])
	}
	return err
}

// makeSlug turns a title into a URL path segment. The slug ends with the ID, so that it is unique even if the title is not.
func makeSlug(title string, id int64) string {
	words := strings.FieldsFunc(strings.ToLower(title), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return strings.Join(append(words, strconv.FormatInt(id, 10)), "-")
}

// queryArticles returns the articles that match an SQL condition. bodyColumn is "body", or an empty SQL string to omit the bodies.
func (s *service) queryArticles(ctx context.Context, bodyColumn, where string, args ...any) ([]article.Article, error) {
	list, authorIDs := []article.Article{}, []string{}
	err := query.EachRow(ctx, s.db, `SELECT author, slug, title, description, `+bodyColumn+`, tags, created_at, updated_at,
		EXISTS (SELECT 1 FROM favorites WHERE article = id AND reader = ?), (SELECT count(*) FROM favorites WHERE article = id)
		FROM articles WHERE `+where, append([]any{contract.PrincipalOf(ctx).Subject}, args...), func(row *sql.Rows) error {
		var a article.Article
		var author string
		var tags []byte
		if err := row.Scan(&author, &a.Slug, &a.Title, &a.Description, &a.Body, &tags, &a.CreatedAt, &a.UpdatedAt, &a.Favorited, &a.FavoritesCount); err != nil {
			return err
		}
		err := json.Unmarshal(tags, &a.TagList)
		list, authorIDs = append(list, a), append(authorIDs, author)
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, s.loadAuthors(ctx, authorIDs, func(i int, a article.Author) { list[i].Author = a })
}

// findArticle returns the ID of an article and the account ID of its author.
func (s *service) findArticle(ctx context.Context, slug string) (id int64, author string, err error) {
	err = s.db.QueryRowContext(ctx, "SELECT id, author FROM articles WHERE slug = ?", slug).Scan(&id, &author)
	if errors.Is(err, sql.ErrNoRows) {
		err = errNoArticle
	}
	return id, author, err
}

// findOwnArticle returns the ID of an article. It fails unless the signed-in user is the author.
func (s *service) findOwnArticle(ctx context.Context, slug string) (int64, error) {
	id, author, err := s.findArticle(ctx, slug)
	if err == nil && author != contract.PrincipalOf(ctx).Subject {
		err = api.FieldError(status.PermissionDenied, "article", "forbidden")
	}
	return id, err
}

// loadAuthors fetches the profiles of all ids with one call to the profile module, and passes each to setAuthor with its index.
func (s *service) loadAuthors(ctx context.Context, ids []string, setAuthor func(int, article.Author)) error {
	found, err := s.findProfiles(ctx, profile.Query{IDs: ids})
	for i, id := range ids {
		setAuthor(i, article.Author(found.ByID[id]))
	}
	return err
}

// withAuthorPreloaded fetches the signed-in user's profile, and returns a copy of the service whose findProfiles always returns it.
// Use the copy for a write. A call to the profile module could otherwise fail after the commit, with a 503 that says nothing was written.
func (s *service) withAuthorPreloaded(ctx context.Context) (*service, error) {
	me, err := s.findProfiles(ctx, profile.Query{IDs: []string{contract.PrincipalOf(ctx).Subject}})
	return &service{s.db, func(context.Context, profile.Query) (profile.FindResult, error) { return me, nil }}, err
}
