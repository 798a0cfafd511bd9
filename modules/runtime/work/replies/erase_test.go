package replies

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
)

// Package tenanttest covers tenants, PostgreSQL, jobs and the event of a deleted account.

// greet stores a reply about subjects.
func (f *fixture) greet(ctx context.Context, once contract.Once, subjects ...string) (replayed bool, err error) {
	_, replayed, err = Do(ctx, f.Store, "till.greet", once, func(ctx context.Context) (string, error) {
		About(ctx, subjects...)
		return "Ada", nil
	})
	return replayed, err
}

func (f *fixture) requireNewReply(ctx context.Context, once contract.Once, subjects ...string) {
	f.t.Helper()
	replayed, err := f.greet(ctx, once, subjects...)
	require.NoError(f.t, err)
	require.False(f.t, replayed)
}

func TestErasedReplyLastsAsLongAsTheReply(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ctx := t.Context()
	once := contract.Once{Key: "k", Fingerprint: []byte("request")}
	f.requireNewReply(ctx, once, "patient/17", "doctor/3")
	f.at = f.at.Add(TTL)
	require.NoError(t, f.Forget(ctx, "patient/17"))
	f.cleanUp(ctx)
	_, err := f.greet(ctx, once)
	require.ErrorIs(t, err, errErased)

	f.at = f.at.Add(time.Microsecond)
	f.requireNewReply(ctx, once, "patient/18")
	require.NoError(t, f.Forget(ctx, "doctor/3"))
	_, err = f.greet(ctx, once)
	require.NoError(t, err, "the tag of the expired reply is not about this one")

	f.at = f.at.Add(jobTTL + time.Microsecond)
	f.cleanUp(ctx)
	require.Zero(t, f.count("stored_replies"))
}

// TestErasedFormat reads a tag as the first release with tags wrote it, and checks what release 0.6 needs to refuse a repeat.
func TestErasedFormat(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.at = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	_, err := f.call(1)
	require.NoError(t, err)
	_, err = f.db.ExecContext(t.Context(), `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('module:!about:76c14a00006c3c35eb5d32e73b62717f', 'till.sell', '', $1, 'about', 1798761600000000)`,
		[]byte(`{"subject":"","key":"k","stored_at":1798761600000000}`))
	require.NoError(t, err)
	require.NoError(t, f.Forget(t.Context(), "patient/17"))

	require.Equal(t, 1, f.count("stored_replies"))
	var fingerprint, answer, hashes []byte
	row := f.db.QueryRowContext(t.Context(), `SELECT fingerprint, answer, hashes FROM stored_replies WHERE key = 'k'`)
	require.NoError(t, row.Scan(&fingerprint, &answer, &hashes))
	require.Equal(t, "erased", string(fingerprint))
	require.Equal(t, "erased\n \n \n \n \n \n \n \n ", string(answer))
	require.Nil(t, hashes)

	for _, text := range [][]byte{answer, []byte(tagAnswer)} {
		err = payload.Read(text, new(struct{ Name string }), shape.Origin{Removed: []string{".title"}})
		require.Error(t, err, "no release takes the row for an empty reply")
		require.NotErrorAs(t, err, new(*shape.MismatchError), "a deploy does not count the row as a reply of another type")
	}
}

func TestCleanupErasesTheLateRepliesOfADeletedAccount(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ada := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ada"})
	f.requireNewReply(t.Context(), contract.Once{Key: "anonymous"})
	require.NoError(t, f.EraseAccount(t.Context(), ""))
	require.NoError(t, f.EraseAccount(t.Context(), "ada"))

	f.at = f.at.Add(time.Hour)
	for i := range eraseBatchSize + 1 {
		f.requireNewReply(ada, contract.Once{Key: fmt.Sprint(i)})
	}
	require.False(t, f.eraseLateReplies(t.Context(), lateReplyWindow), "an idle node must stop polling")
	f.cleanUp(t.Context())
	require.Equal(t, 1, f.count(`stored_replies WHERE answer LIKE '%Ada%'`))
	require.Empty(t, f.log.String())
}
