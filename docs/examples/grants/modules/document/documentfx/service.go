package documentfx

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"io"
	"time"

	"gocloud.dev/blob"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/status"

	"grants/modules/application"
	"grants/modules/document"
)

// abandonAfter is longer than the gateway lets an upload take.
const abandonAfter = 24 * time.Hour

// service keeps a row for each file in the bucket. It asks the application module what the user may do.
type service struct {
	db           *sql.DB
	outbox       *events.Outbox
	bucket       *bucket
	applications application.Service
}

func newService(db *sql.DB, outbox *events.Outbox, b *bucket, applications application.Service) *service {
	return &service{db, outbox, b, applications}
}

func (s *service) List(ctx context.Context, r document.ListRequest) (list document.ListReply, err error) {
	if _, err := s.applications.Get(ctx, application.ID{ID: r.ApplicationID}); err != nil {
		return list, err
	}
	list.Items, err = storage.Select(ctx, s.db, fields,
		`SELECT `+columns+` FROM documents WHERE application_id = $1 ORDER BY created_at`, r.ApplicationID)
	return list, err
}

func (s *service) Remove(ctx context.Context, r document.ID) (struct{}, error) {
	d, err := s.get(ctx, r.ID)
	if err != nil {
		return struct{}{}, err
	}
	if err := s.requireDraft(ctx, d.ApplicationID); err != nil {
		return struct{}{}, err
	}
	return struct{}{}, storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if _, err := s.db.ExecContext(ctx, `DELETE FROM documents WHERE id = $1`, r.ID); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, document.WasDiscarded.Fact(r))
	})
}

// add streams content into the bucket, and then stores the document's row. No transaction spans both. So a timer discards the file
// unless the row commits, even if the node crashes in between.
func (s *service) add(ctx context.Context, d document.Document, content io.Reader) (added document.Document, err error) {
	if err := s.requireDraft(ctx, d.ApplicationID); err != nil {
		return added, err
	}
	id := rand.Text()
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		return s.outbox.PublishAt(ctx, time.Now().Add(abandonAfter), document.WasDiscarded.Fact(document.ID{ID: id}))
	})
	if err != nil {
		return added, err
	}
	if err := s.bucket.Upload(ctx, keyOf(ctx, id), content, &blob.WriterOptions{ContentType: d.ContentType}); err != nil {
		return added, err
	}
	file, err := s.bucket.Attributes(ctx, keyOf(ctx, id))
	if err != nil {
		return added, err
	}
	if err := s.requireDraft(ctx, d.ApplicationID); err != nil { // the applicant may have submitted during the upload
		return added, errors.Join(err, s.bucket.discard(ctx, document.ID{ID: id})) // an erasure would have taken the timer
	}
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		err := s.db.QueryRowContext(ctx, `INSERT INTO documents (id, application_id, name, content_type, bytes)
			VALUES ($1, $2, $3, $4, $5) RETURNING `+columns,
			id, d.ApplicationID, d.Name, d.ContentType, file.Size).Scan(fields(&added)...)
		if err != nil {
			return err
		}
		_, err = s.outbox.Cancel(ctx, document.WasDiscarded, id)
		return err
	})
	if storage.UniqueKey(err) == "documents(org, application_id, name)" {
		return added, status.New(status.Conflict, "name_taken", "the application already has a document called %q", d.Name)
	}
	return added, err
}

// get returns a document if the user may see its application.
func (s *service) get(ctx context.Context, id string) (d document.Document, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT `+columns+` FROM documents WHERE id = $1`, id).Scan(fields(&d)...)
	if err == nil {
		_, err = s.applications.Get(ctx, application.ID{ID: d.ApplicationID})
	}
	if errors.Is(err, sql.ErrNoRows) || status.CodeOf(err) == status.NotFound {
		return d, status.New(status.NotFound, "document_not_found", "there is no such document")
	}
	return d, err
}

// requireDraft fails unless the application is a draft. Only its owner can see a draft.
func (s *service) requireDraft(ctx context.Context, applicationID int64) error {
	a, err := s.applications.Get(ctx, application.ID{ID: applicationID})
	if err != nil {
		return err
	}
	return a.Require(application.Draft)
}

const columns = `id, application_id, name, content_type, bytes, '/files/' || CAST(org AS text) || '/' || id, created_at`

func fields(d *document.Document) []any {
	return []any{&d.ID, &d.ApplicationID, &d.Name, &d.ContentType, &d.Bytes, &d.URL, &d.CreatedAt}
}
