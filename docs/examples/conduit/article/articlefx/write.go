package articlefx

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/article"
)

func (s *service) Create(ctx context.Context, r article.Draft) (article.Article, error) {
	return s.save(ctx, r, func(ctx context.Context) (id int64, err error) {
		err = s.db.QueryRowContext(ctx, `INSERT INTO articles (slug, author, title, description, body, tags) VALUES (?, ?, '', '', '', '[]') RETURNING id`,
			rand.Text(), contract.PrincipalOf(ctx).Subject).Scan(&id)
		return id, err
	})
}

func (s *service) Update(ctx context.Context, r article.Draft) (article.Article, error) {
	return s.save(ctx, r, func(ctx context.Context) (int64, error) { return s.own(ctx, r.Slug) })
}

// save writes a draft into the article that find returns, in one transaction with it.
func (s *service) save(ctx context.Context, r article.Draft, find func(context.Context) (int64, error)) (article.Article, error) {
	s, err := s.asAuthor(ctx)
	if err := cmp.Or(api.NotBlank("title", r.Title), api.NotBlank("description", r.Description), api.NotBlank("body", r.Body), err); err != nil {
		return article.Article{}, err
	}
	var slug string
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		id, err := find(ctx)
		if err == nil && r.Retag {
			err = s.tag(ctx, id, r.Tags)
		}
		if err == nil && r.Title != nil {
			_, err = s.db.ExecContext(ctx, "UPDATE articles SET title = $1, slug = $2 WHERE id = $3 AND title <> $1", *r.Title, slugOf(*r.Title, id), id)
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

// tag replaces the tags of an article.
func (s *service) tag(ctx context.Context, id int64, tags []string) error {
	if slices.ContainsFunc(tags, func(tag string) bool { return tag == "" || len(tag) > 100 }) { // an index of PostgreSQL takes no long values
		return api.Fault(status.Invalid, "tagList", "must have tags of 1 to 100 bytes")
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

// slugOf ends with the id, so that articles of the same title have different slugs.
func slugOf(title string, id int64) string {
	words := strings.FieldsFunc(strings.ToLower(title), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return strings.Join(append(words, strconv.FormatInt(id, 10)), "-")
}

func (s *service) Delete(ctx context.Context, r article.Ref) (article.Done, error) {
	id, err := s.own(ctx, r.Slug)
	if err == nil {
		_, err = s.db.ExecContext(ctx, "DELETE FROM articles WHERE id = ?", id)
	}
	return article.Done{}, err
}

func (s *service) Favor(ctx context.Context, r article.Favorite) (article.Article, error) {
	change := "DELETE FROM favorites WHERE reader = ? AND article IN (SELECT id FROM articles WHERE slug = ?)"
	if r.Is {
		change = "INSERT INTO favorites (reader, article) SELECT ?, id FROM articles WHERE slug = ? ON CONFLICT DO NOTHING"
	}
	if _, err := s.db.ExecContext(ctx, change, contract.PrincipalOf(ctx).Subject, r.Slug); err != nil {
		return article.Article{}, err
	}
	return s.Get(ctx, article.Ref{Slug: r.Slug})
}

// find returns the id and the author of an article.
func (s *service) find(ctx context.Context, slug string) (id int64, author string, err error) {
	err = s.db.QueryRowContext(ctx, "SELECT id, author FROM articles WHERE slug = ?", slug).Scan(&id, &author)
	if errors.Is(err, sql.ErrNoRows) {
		err = errNoArticle
	}
	return id, author, err
}

// own returns the id of an article that the user of the request has written.
func (s *service) own(ctx context.Context, slug string) (int64, error) {
	id, author, err := s.find(ctx, slug)
	if err == nil && author != contract.PrincipalOf(ctx).Subject {
		err = api.Fault(status.PermissionDenied, "article", "forbidden")
	}
	return id, err
}
