package model_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// The code of release 0.5 has written the encoded strings in this file. Never change them: nodes of both releases share a database.

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestReleasedEnvelopes(t *testing.T) {
	t.Parallel()
	attributes := model.EncodeAttributes(map[string]string{"id": "1", "subject": "users/7", "x": "\n\ntenant=7", "empty": ""})
	for _, c := range []struct {
		typed   model.Envelope
		encoded model.Event
	}{
		{},
		{model.Envelope{Trace: traceparent, Cause: "e1"}, model.Event{Trace: traceparent, Cause: "e1"}},
		{model.Envelope{Values: "tenant=7", SourceID: "row1"}, model.Event{Cause: "\n\ntenant=7", Timer: "row1"}},
		{model.Envelope{Cause: "e1", Values: "lang=de&tenant=7"}, model.Event{Cause: "e1\n\nlang=de&tenant=7"}},
		{
			model.Envelope{Cause: `inlet bank: id "1"`, Attributes: attributes},
			model.Event{Cause: "inlet bank: id \"1\"\nid=1&subject=users%2F7&x=%0A%0Atenant%3D7"},
		},
		{
			model.Envelope{Cause: "inlet bank: no id", Attributes: model.EncodeAttributes(map[string]string{"empty": ""})},
			model.Event{Cause: "inlet bank: no id"},
		},
	} {
		var written model.Event
		model.SetEnvelope(&written, c.typed)
		require.Equal(t, c.encoded, written)
		require.Equal(t, c.typed, model.EnvelopeOf(&c.encoded))
	}
}

func TestReleasedTimers(t *testing.T) {
	t.Parallel()
	for encoded, typed := range map[string]model.Envelope{
		traceparent:                  {SourceID: "t1", Trace: traceparent},
		"\n\ntenant=7":               {SourceID: "t1", Values: "tenant=7"},
		traceparent + "\n\ntenant=7": {SourceID: "t1", Trace: traceparent, Values: "tenant=7"},
	} {
		timer := model.Timer{ID: "t1"}
		model.SetTimerEnvelope(&timer, typed)
		require.Equal(t, encoded, timer.Trace)
		require.Equal(t, typed, model.EnvelopeOfTimer(&timer))
	}
}

func TestReleasedPauses(t *testing.T) {
	t.Parallel()
	for reason, pause := range map[string]time.Duration{
		"waits, as its handler has requested, for 1m30s: busy": 90 * time.Second,
		"waits, as its handler has requested, for 1.5ms: busy": 1500 * time.Microsecond,
		"busy": 0,
	} {
		want := model.Failure{Verdict: model.VerdictPostponed, Reason: reason, Pause: pause}
		require.Equal(t, want, model.NewFailure(model.VerdictPostponed, "busy\na stack", pause))
		require.Equal(t, want, model.FailureOf(model.NewRefusedError("later", reason)))
		require.Equal(t, pause, model.PauseOf(&model.Delivery{Reason: reason}))
	}
	long := model.NewFailure(model.VerdictPostponed, strings.Repeat("x", 2000), time.Hour)
	require.Len(t, long.Reason, 1024)
	require.Equal(t, time.Hour, long.Pause)
}

func TestReleasedClaimFailures(t *testing.T) {
	t.Parallel()
	rejected := model.NewFailure(model.VerdictRejected, "no stamp", 0)
	for encoded, typed := range map[string]model.StoredFailure{
		"refused no stamp":                          {Failure: rejected},
		"refused no stamp\n 0 0 -62135596800000000": {Failure: rejected, IsFetched: true, Round: " 0 0 -62135596800000000"},
		"refused ":          {Failure: model.NewFailure(model.VerdictRejected, "", 0)},
		"hopeless no stamp": {Failure: model.NewFailure(model.VerdictPermanent, "no stamp", 0)},
		"later waits, as its handler has requested, for 1m30s: busy: try later": {
			Failure: model.NewFailure(model.VerdictPostponed, "busy: try later", 90*time.Second),
		},
	} {
		require.Equal(t, encoded, typed.Encode())
		var claim model.Claim
		claim.Result.Failure = encoded
		read, ok := model.StoredFailureOf(&claim)
		require.True(t, ok)
		require.Equal(t, typed, read)
	}
	_, ok := model.StoredFailureOf(new(model.Claim))
	require.False(t, ok)
}

func TestReleasedRounds(t *testing.T) {
	t.Parallel()
	due := time.UnixMicro(1767225600000001)
	for encoded, typed := range map[string]model.Round{
		" 0 0 -62135596800000000":  {},
		"r1 0 2 1767225600000001":  {RetryCommand: "r1", Attempts: 2, Due: due},
		"7/1 3 1 1767225600000001": {Epoch: "7/1", Changes: 3, Attempts: 1, Due: due},
	} {
		require.Equal(t, encoded, typed.Encode())
	}
}
