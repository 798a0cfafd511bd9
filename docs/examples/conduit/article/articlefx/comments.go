package articlefx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"holon/transport/contract"
	"holon/transport/status"

	"conduit/api"
	"conduit/article"
	"conduit/query"
)

func (s *service) ListComments(ctx context.Context, r article.Ref) (article.Comments, error) {
	id, _, err := s.findArticle(ctx, r.Slug)
	if err != nil {
		return article.Comments{}, err
	}
	list, err := s.queryComments(ctx, "SELECT "+commentColumns+" FROM comments WHERE article = ? ORDER BY id LIMIT 1000", id)
	return article.Comments{Comments: list}, err
}

func (s *service) AddComment(ctx context.Context, r article.NewComment) (article.Comment, error) {
	s, err := s.withAuthorPreloaded(ctx)
	if err := cmp.Or(api.CheckNotBlank("body", &r.Body), err); err != nil {
		return article.Comment{}, err
	}
	added, err := s.queryComments(ctx, "INSERT INTO comments (author, body, article) SELECT ?, ?, id FROM articles WHERE slug = ? RETURNING "+commentColumns,
		contract.PrincipalOf(ctx).Subject, r.Body, r.Slug)
	if err != nil {
		return article.Comment{}, err
	}
	if len(added) == 0 {
		return article.Comment{}, errNoArticle
	}
	return added[0], nil
}

func (s *service) DeleteComment(ctx context.Context, r article.Ref) (article.Empty, error) {
	id, author, err := s.findArticle(ctx, r.Slug)
	if err == nil {
		err = s.db.QueryRowContext(ctx, "SELECT author FROM comments WHERE id = ? AND article = ?", r.Comment, id).Scan(&author)
	}
	switch {
	case errors.Is(err, sql.ErrNoRows):
		err = api.FieldError(status.NotFound, "comment", "not found")
	case err == nil && author != contract.PrincipalOf(ctx).Subject:
		err = api.FieldError(status.PermissionDenied, "comment", "forbidden")
	case err == nil:
		_, err = s.db.ExecContext(ctx, "DELETE FROM comments WHERE id = ?", r.Comment)
	}
	return article.Empty{}, err
}

const commentColumns = "author, id, body, created_at"

// queryComments runs an SQL statement that returns commentColumns, and returns the comments with their authors' profiles.
func (s *service) queryComments(ctx context.Context, statement string, args ...any) ([]article.Comment, error) {
	list, authorIDs := []article.Comment{}, []string{}
	err := query.EachRow(ctx, s.db, statement, args, func(row *sql.Rows) error {
		var c article.Comment
		var author string
		err := row.Scan(&author, &c.ID, &c.Body, &c.CreatedAt)
		c.UpdatedAt = c.CreatedAt // a comment cannot be changed
		list, authorIDs = append(list, c), append(authorIDs, author)
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, s.loadAuthors(ctx, authorIDs, func(i int, a article.Author) { list[i].Author = a })
}
