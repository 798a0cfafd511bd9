package codec

import (
	"strconv"
	"strings"
	"time"
)

// pausePrefix begins the reason of a delivery whose handler has returned events.RetryAfter. The pause and a colon follow. The pause is part
// of the reason, so that it reaches the log and the operator, and so that an earlier release simply postpones the delivery.
const pausePrefix = "waits, as its handler has requested, for "

// EncodeReason returns the reason of a failure that requests a pause. Without a pause, the reason is just the text.
func EncodeReason(text string, pause time.Duration) string {
	if pause <= 0 {
		return text
	}
	return pausePrefix + pause.String() + ": " + text
}

// DecodePause returns the pause that a reason requests, or 0.
func DecodePause(reason string) time.Duration {
	rest, found := strings.CutPrefix(reason, pausePrefix)
	if !found {
		return 0
	}
	text, _, _ := strings.Cut(rest, ":")
	pause, _ := time.ParseDuration(text) // any other text requests no pause
	return max(pause, 0)
}

// asidePrefix begins the reason of a delivery that waits without holding back others. An earlier release treats it as any other reason.
const asidePrefix = "a run waits for "

// EncodeAside returns the reason of a delivery that waits for something without holding back others.
func EncodeAside(awaited, text string) string { return asidePrefix + awaited + ": " + text }

// DecodeAside returns what a reason from EncodeAside waits for. It returns "" for any other reason.
func DecodeAside(reason string) (awaited string) {
	if rest, found := strings.CutPrefix(reason, asidePrefix); found {
		awaited, _, _ = strings.Cut(rest, ": ")
	}
	return awaited
}

const slowRetryPrefix = "is retried slowly: "

// EncodeSlowRetry returns the reason of a failure whose retries spread over a longer time.
func EncodeSlowRetry(text string) string { return slowRetryPrefix + text }

// IsSlowRetry reports whether a reason comes from EncodeSlowRetry.
func IsSlowRetry(reason string) bool { return strings.HasPrefix(reason, slowRetryPrefix) }

// ClaimFailure is the content of Claim.Failure. Verdict is one word, and Reason is one line.
type ClaimFailure struct {
	Verdict, Reason string
	// IsFetched is true once a delivery has fetched the failure. Round is then the round that has failed.
	IsFetched bool
	Round     string
}

// EncodeClaimFailure returns the value for Claim.Failure.
func EncodeClaimFailure(f ClaimFailure) string {
	if f.IsFetched {
		return f.Verdict + " " + f.Reason + "\n" + f.Round
	}
	return f.Verdict + " " + f.Reason
}

// DecodeClaimFailure is the reverse of EncodeClaimFailure. ok is false if the claim has no failure.
func DecodeClaimFailure(stored string) (f ClaimFailure, ok bool) {
	failure, round, isFetched := strings.Cut(stored, "\n")
	verdict, reason, _ := strings.Cut(failure, " ")
	return ClaimFailure{Verdict: verdict, Reason: reason, IsFetched: isFetched, Round: round}, stored != ""
}

// Round identifies one attempt of a job, however often its event is sent. It changes whenever the log records a failure or an operator's
// command.
type Round struct {
	// On PostgreSQL, Epoch and Changes are the log's revision. On SQLite, RetryCommand identifies the operator's last retry.
	Epoch        string
	Changes      int64
	RetryCommand string
	// Attempts and Due are what the log has for the delivery.
	Attempts int
	Due      time.Time
}

// Encode returns the form in which a round is sent and stored. Rounds are only compared, and never decoded.
func (r Round) Encode() string {
	b := make([]byte, 0, 128)
	b = append(b, r.Epoch...)
	b = append(b, r.RetryCommand...)
	for _, n := range [...]int64{r.Changes, int64(r.Attempts), r.Due.UnixMicro()} {
		b = append(b, ' ')
		b = strconv.AppendInt(b, n, 10)
	}
	return string(b)
}
