package replies

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/storage"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/tenancy"
)

// A tag is a row that says what a reply is about. It is in the table of replies, as a claim is. So it needs no migration, also in a
// module's own table, and every release expires, copies and renames it together with its reply.
//
// A tag's subject is tagPrefix, the digest of the argument of About, and the reply's tenant. Its operation is the reply's. Its fingerprint
// is a replyRef as JSON, and its key the digest of that.
const (
	tagPrefix = "module:!about:"
	tagAnswer = "about"

	putTagSQL = `INSERT INTO {stored_replies} (subject, operation, key, fingerprint, answer, created_at)
		VALUES ($1, $2, $3, $4, '` + tagAnswer + `', $5)`
	takeTagsSQL = `DELETE FROM {stored_replies} WHERE subject = $1 RETURNING operation, fingerprint`
)

// replyRef identifies a reply among those of one tenant and operation. Its JSON is stored, so only add fields.
type replyRef struct {
	// Subject lacks the tenant, which a deploy may change. Key is in its listed form.
	Subject string `json:"subject"`
	Key     string `json:"key"`
	// StoredAt is in Unix microseconds. It tells the reply from a later one with the same key.
	StoredAt int64           `json:"stored_at"`
	Source   keyscope.Source `json:"source,omitempty"`
}

func tagSubject(about string) string { return tagPrefix + digest([]byte(about)) }

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%x", sum[:16])
}

// tagList collects the calls of About in one run of Do's function.
type tagList struct {
	store *Store
	// subject is the result of Store.subjectOf.
	subject string
	hasKey  bool

	mu    sync.Mutex
	about []string
	// forgotten has the elements of about that the function has then passed to Forget.
	forgotten []string
	isClosed  bool
}

type tagListKey struct{}

// About implements idempotency.About.
func About(ctx context.Context, subjects ...string) {
	tags, isInDo := ctx.Value(tagListKey{}).(*tagList)
	if !isInDo {
		panic("idempotency.About is called outside idempotency.Do: call it in Do's function, with that function's context")
	}
	tags.mu.Lock()
	defer tags.mu.Unlock()
	switch {
	case tags.isClosed:
		panic("idempotency.About is called after the function of idempotency.Do has returned")
	case !tags.hasKey:
	case !tags.isOfTenant(ctx):
		panic("idempotency.About has another tenant than idempotency.Do, so Forget would miss the reply: give both the same tenant")
	default:
		tags.about = append(tags.about, subjects...)
	}
}

func (l *tagList) isOfTenant(ctx context.Context) bool {
	_, tenant := tenancy.Split(l.subject)
	return l.store.db.Tenant().Of(ctx).ID == tenant.ID
}

// close ends the list. Its fields can then be read without the lock.
func (l *tagList) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosed = true
}

// markForgotten lets a call of Forget also reach the reply that Do is about to store.
func (l *tagList) markForgotten(subject string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed && slices.Contains(l.about, subject) {
		l.forgotten = append(l.forgotten, subject)
	}
}

// putTags stores the tags of a reply in the transaction of ctx. createdAt is that of the reply or of its claims, whichever is later.
func (s *Store) putTags(ctx context.Context, tags *tagList, operation string, ref replyRef, createdAt time.Time) error {
	encoded, err := json.Marshal(ref)
	if err != nil {
		return err
	}
	_, tenant := tenancy.Split(tags.subject)
	db := moduledb.SQL(s.db)
	slices.Sort(tags.about)
	for _, about := range slices.Compact(tags.about) {
		subject := tenant.Key(tagSubject(about))
		err := storage.ExecOne(ctx, db, nil, s.forTable(putTagSQL), subject, operation, digest(encoded), encoded, createdAt.UnixMicro())
		if err != nil {
			return err
		}
	}
	return s.Forget(ctx, tags.forgotten...)
}

// Forget implements idempotency.Store.Forget.
func (s *Store) Forget(ctx context.Context, subjects ...string) error {
	tags, isInDo := ctx.Value(tagListKey{}).(*tagList)
	var tagSubjects []string
	for _, about := range subjects {
		subject, err := s.db.Tenant().Key(ctx, "forgetting stored replies", tagSubject(about))
		if err != nil {
			return err
		}
		tagSubjects = append(tagSubjects, subject)
		if s.beforeTenants().mayExist(ctx) {
			tagSubjects = append(tagSubjects, tagSubject(about))
		}
		if isInDo && tags.store == s && tags.isOfTenant(ctx) {
			tags.markForgotten(about)
		}
	}
	return s.eraseTagged(ctx, tagSubjects...)
}

// eraseTagged erases the replies whose tags have the given stored subjects, and deletes those tags. It joins the transaction of ctx, or
// else begins one.
func (s *Store) eraseTagged(ctx context.Context, tagSubjects ...string) error {
	if len(tagSubjects) == 0 {
		return nil
	}
	return storage.Transact(ctx, moduledb.SQL(s.db), func(ctx context.Context) error {
		for _, subject := range tagSubjects {
			tagged, err := s.takeTags(ctx, subject)
			if err != nil {
				return fmt.Errorf("find the stored replies to erase: %w", err)
			}
			if err := s.erase(ctx, tagged); err != nil {
				return err
			}
		}
		return nil
	})
}

// takeTags deletes the tags with a stored subject, and returns their replies.
func (s *Store) takeTags(ctx context.Context, subject string) ([]erasable, error) {
	_, tenant := tenancy.Split(subject)
	scanTag := func(scan scanFunc) (erasable, error) {
		reply := erasable{tenant: tenant}
		var encoded []byte
		if err := scan(&reply.operation, &encoded); err != nil {
			return reply, err
		}
		err := json.Unmarshal(encoded, &reply.replyRef)
		return reply, err
	}
	return queryAll(ctx, moduledb.SQL(s.db), scanTag, s.forTable(takeTagsSQL), subject)
}
