package replies

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/runtime/db/writeflag"
	"holon/transport/contract"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/status"
)

// TTL is how long a repeated request gets the stored reply of the first one. A reply to work that an event has caused lasts 31 days.
const TTL = 24 * time.Hour

// maxEventAge limits how long after its event a job can start work with a key. A job's reply is kept for jobTTL, whose extra day covers
// differing clocks. Neither follows a setting, because raising it would admit events whose replies are already gone.
const (
	maxEventAge = jobTTL - TTL
	jobTTL      = MaxAge
)

// postdating is added to the time of a row that must last for jobTTL.
const postdating = jobTTL - TTL

var (
	errKeyReused = status.New(status.Invalid, "idempotency_key_reused", "this Idempotency-Key was used for another request").
			With(status.DetailHint, "use a new key for a new request; in a module, give each part of a request its own key with Once.For")
	errKeyClaimed = status.New(status.Invalid, "idempotency_key_reused",
		"a request and a job have used this idempotency key for one operation, so the work may be done: use the key in only one of them")
	// errOtherRelease has a reason from which a flow knows that the work may be done.
	errOtherRelease = status.New(status.Conflict, "reply_incompatible",
		"a request with this idempotency key has already taken effect under another release, and cannot be compared with this one").
		With(status.DetailHint, "look up the result of the first request, and do not order the work again")
	errEventTooOld = status.New(status.Conflict, "idempotency_key_expired",
		"the event is over 30 days old, so its work may already be done: check that, drop the event, and publish a new one if needed")
)

// Do implements idempotency.Do.
func Do[Reply any](ctx context.Context, s *Store, operation string, once contract.Once, change func(context.Context) (Reply, error),
) (reply Reply, replayed bool, err error) {
	var none Reply
	if len(once.Key) > contract.MaxOnceKey {
		return none, false, status.New(status.Invalid, "", "the idempotency key is over %d bytes", contract.MaxOnceKey)
	}
	subject, err := s.subjectOf(ctx, once)
	if err != nil {
		return none, false, err
	}
	use := keyUse{"Do", subject, operation, once.Key}
	defer func() {
		if err == nil {
			keyUse{"Find", subject, operation, once.Key}.record(ctx) // Do may follow Find, but a Find after Do is the next turn of a loop
			if use.record(ctx) {
				reply = none
				replayed = false
				err = errKeyReused
			}
		}
	}()
	if s.requestOf(ctx, once).isTooOld(s.now()) {
		return findReply[Reply](ctx, s, subject, operation, once)
	}
	writeErr := s.queries.Write(writeflag.RunsTwiceInTests.Set(ctx), func(ctx context.Context, _ statements) (err error) {
		tags := &tagList{store: s, subject: subject, hasKey: once.Key != ""}
		reply, err = change(context.WithValue(ctx, tagListKey{}, tags))
		tags.close()
		if err != nil || once.Key == "" {
			return err
		}
		return s.put(ctx, subject, operation, once, reply, tags)
	})
	if writeErr == nil {
		return reply, false, nil
	}
	if status.CodeOf(writeErr) == status.DeadlineExceeded {
		return none, false, writeErr // the change may have committed ("outcome_unknown"), and an error of the lookup would wrongly deny that
	}
	// Most keys are new, so the lookup happens only after the transaction has failed. A client that repeats a request thus gets the
	// first reply, even if the request would be rejected now. Of two concurrent requests, the second finds the reply of the first.
	if reply, replayed, err = findReply[Reply](ctx, s, subject, operation, once); err != nil || replayed {
		return reply, replayed, err
	}
	return none, false, writeErr
}

// Find implements idempotency.Find.
func Find[Reply any](ctx context.Context, s *Store, operation string, once contract.Once) (reply Reply, found bool, err error) {
	subject, err := s.subjectOf(ctx, once)
	if err != nil {
		return reply, false, err
	}
	stored, found, err := findReply[Reply](ctx, s, subject, operation, once)
	if found && (keyUse{"Find", subject, operation, once.Key}).record(ctx) {
		return reply, false, errKeyReused
	}
	return stored, found, err
}

func findReply[Reply any](ctx context.Context, s *Store, subject, operation string, once contract.Once) (reply Reply, found bool, err error) {
	if once.Key == "" {
		return reply, false, nil
	}
	r := s.requestOf(ctx, once)
	var stored storedReply
	err = s.readDurable(ctx, func(ctx context.Context, q statements) (err error) {
		find := s.newRowFinder(operation, once.Key, func(args ...any) *sql.Row { return q.find.QueryRowContext(ctx, args...) })
		stored, _, err = r.findOwnReply(subject, find)
		if errors.Is(err, sql.ErrNoRows) {
			stored, err = s.beforeTenants().findReply(ctx, r, find)
		}
		return err
	})
	switch {
	case errors.Is(err, sql.ErrNoRows) && r.isTooOld(s.now()):
		return reply, false, errEventTooOld
	case errors.Is(err, sql.ErrNoRows):
		return reply, false, nil
	case err != nil:
		return reply, false, err
	case stored.isErased():
		return reply, false, errErased
	case !bytes.Equal(stored.fingerprint, once.Fingerprint):
		return reply, false, errKeyReused
	}
	if err := r.checkRepeats(stored.hashes, s.now()); err != nil {
		return reply, false, err
	}
	err = payload.Read(stored.answer, &reply, shape.Origin{Removed: s.removedFields(reflect.TypeFor[Reply]())})
	if mismatch, ok := errors.AsType[*shape.MismatchError](err); ok {
		s.log.WarnContext(ctx, "a stored reply cannot be repeated", "operation", operation, "err", err, "hint", "give the reply's type a ConvertFrom method")
		return *new(Reply), false, status.New(status.Conflict, "reply_incompatible",
			"this request has already taken effect, but its reply is from a release that differs in the fields %s", strings.Join(mismatch.Fields, ", "))
	} else if err != nil {
		return reply, false, fmt.Errorf("decode the stored reply for key %q: %w", once.Key, err)
	}
	trace.SpanFromContext(ctx).SetAttributes(attribute.Bool("holon.replayed", true))
	return reply, true, nil
}
