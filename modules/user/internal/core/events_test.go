package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// factRecorder records the published events.
type factRecorder struct {
	facts []contract.Fact
	fail  error
}

func (h *factRecorder) publish(ctx context.Context, f contract.Fact) error {
	if !callctx.InTransaction(ctx) {
		return errors.New("announced outside a transaction")
	}
	if h.fail != nil {
		return h.fail
	}
	h.facts = append(h.facts, f)
	return nil
}

// take returns the events that were published since its last call.
func (h *factRecorder) take() []contract.Fact {
	facts := h.facts
	h.facts = nil
	return facts
}

func newRecordingCore(t *testing.T, s core.Stores, c *clock) (*core.Core, *factRecorder) {
	t.Helper()
	h := &factRecorder{}
	u, err := newCore(s, funcPublisher{h.publish}, core.Settings{MaxConcurrentHashes: 1}, c.now)
	require.NoError(t, err)
	return u, h
}

var (
	ada = user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse"}
	eve = user.RegisterRequest{Name: "Eve", Email: "eve@example.com", Password: "correct horse"}
)

func TestEveryChangeIsPublished(t *testing.T) {
	t.Parallel()
	c := newClock()
	u, recorder := newRecordingCore(t, openStore(t), c)
	made, err := u.Register(t.Context(), ada)
	require.NoError(t, err)
	says := func(t *testing.T, topic string, version int64) {
		t.Helper()
		at := c.now().UTC().Truncate(time.Microsecond)
		require.Equal(t, []contract.Fact{{Topic: topic, Schema: 1, Key: made.ID, Version: version,
			Event: user.Changed{ID: made.ID, Version: version, At: at}}}, recorder.take())
	}
	says(t, "user.created", 1)

	// The rows build on each other.
	for _, row := range []struct {
		what    string
		change  func(context.Context) error
		topic   string
		version int64
	}{
		{"a name", func(ctx context.Context) error {
			_, err := u.Update(ctx, user.UpdateRequest{ID: made.ID, Name: new("Countess")})
			return err
		}, "user.updated", 2},
		{"the same name is no change", func(ctx context.Context) error {
			_, err := u.Update(ctx, user.UpdateRequest{ID: made.ID, Name: new("Countess")})
			return err
		}, "", 2},
		{"a role is none of the profile", func(ctx context.Context) error {
			_, err := u.Promote(ctx, user.PromoteRequest{Email: ada.Email})
			return err
		}, "", 2},
		{"an address", func(ctx context.Context) error {
			_, err := u.Update(ctx, user.UpdateRequest{ID: made.ID, Email: new("Ada@example.com")})
			return err
		}, "user.updated", 3},
		{"the end", func(ctx context.Context) error {
			_, err := u.Delete(ctx, user.DeleteRequest{ID: made.ID})
			return err
		}, "user.deleted", 4},
	} {
		t.Run(row.what, func(t *testing.T) {
			c.pass(time.Second)
			require.NoError(t, row.change(asUser(t, made.ID)))
			if row.topic == "" {
				require.Empty(t, recorder.take())
				return
			}
			says(t, row.topic, row.version)
		})
	}
}

func TestRejectedChangeIsNotPublished(t *testing.T) {
	t.Parallel()
	u, recorder := newRecordingCore(t, openStore(t), newClock())
	made, err := u.Register(t.Context(), ada)
	require.NoError(t, err)
	_, err = u.Register(t.Context(), eve)
	require.NoError(t, err)
	recorder.take()
	for _, row := range []struct {
		what    string
		change  func(context.Context) error
		refusal status.Code
	}{
		{"address taken", func(ctx context.Context) error {
			_, err := u.Register(ctx, eve)
			return err
		}, status.Conflict},
		{"another's address", func(ctx context.Context) error {
			_, err := u.Update(ctx, user.UpdateRequest{ID: made.ID, Email: &eve.Email})
			return err
		}, status.Conflict},
		{"update of another version", func(ctx context.Context) error {
			_, err := u.Update(ctx, user.UpdateRequest{ID: made.ID, Name: new("Countess"), IfVersion: 2})
			return err
		}, status.PreconditionFailed},
		{"deletion of another version", func(ctx context.Context) error {
			_, err := u.Delete(ctx, user.DeleteRequest{ID: made.ID, IfVersion: 2})
			return err
		}, status.PreconditionFailed},
		{"deletion by another", func(ctx context.Context) error {
			_, err := u.Delete(asUser(t, "eve"), user.DeleteRequest{ID: made.ID})
			return err
		}, status.PermissionDenied},
	} {
		t.Run(row.what, func(t *testing.T) {
			modulestest.Refused(t, row.change(asUser(t, made.ID)), row.refusal, "")
			require.Empty(t, recorder.take())
		})
	}
}

func TestFailedPublishRollsBackTheChange(t *testing.T) {
	t.Parallel()
	u, recorder := newRecordingCore(t, openStore(t), newClock())
	before, err := u.Register(t.Context(), ada)
	require.NoError(t, err)
	full := status.New(status.Unavailable, "event_backlog_full", "")
	recorder.fail = full
	ctx := asUser(t, before.ID)

	_, err = u.Register(ctx, eve)
	require.ErrorIs(t, err, full)
	_, err = u.Update(ctx, user.UpdateRequest{ID: before.ID, Name: new("Countess")})
	require.ErrorIs(t, err, full)
	_, err = u.Delete(ctx, user.DeleteRequest{ID: before.ID})
	require.ErrorIs(t, err, full)

	after, err := u.Get(ctx, user.GetRequest{ID: before.ID})
	require.NoError(t, err)
	require.Equal(t, before, after)
	_, err = u.Promote(ctx, user.PromoteRequest{Email: eve.Email})
	modulestest.Refused(t, err, status.NotFound, "")
	recorder.fail = nil
	_, err = u.Register(ctx, eve)
	require.NoError(t, err, "the address is free")
}
