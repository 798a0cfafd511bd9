package credentials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/trust"
)

const (
	day = 24 * time.Hour
	// longLived tokens are in a template from which nodes start without a person, so somebody must be told before they end.
	longLived = day
	// tokenNotice is the most time before its expiry at which a token is warned of, and tokenGrace how long afterwards.
	tokenNotice = 14 * day
	tokenGrace  = 7 * day
)

// TokenWarning says how a long-lived token is about to end, or has just ended by itself, and is empty for all others.
func TokenWarning(t trust.TokenInfo, now time.Time) string {
	lifetime, left, at := t.Until.Sub(t.Created), t.Uses-t.Used, t.Until.UTC().Format(time.RFC3339)
	var what string
	switch {
	case lifetime <= longLived || now.Sub(t.Until) > tokenGrace:
		return ""
	case t.State == trust.TokenUsedUp && t.Uses > 1:
		what = "is used up"
	case t.State == trust.TokenExpired:
		what = "expired at " + at
	case t.State != trust.TokenValid:
		return ""
	case t.Until.Sub(now) < min(tokenNotice, lifetime/4):
		what = "expires at " + at
	case t.Used > 0 && left <= max(1, t.Uses/10):
		what = fmt.Sprintf("has %d of %d uses left", left, t.Uses)
	default:
		return ""
	}
	return fmt.Sprintf("token %s %s: replace it (holon token create), then revoke it (holon token revoke %[1]s)", t.ID, what)
}

// tokenWatch knows which tokens of the data dir are about to end. Its zero value is ready.
type tokenWatch struct {
	ending atomic.Value
	// logged is when each token was last warned of in the log.
	logged map[string]time.Time
}

// warnings are those of the last look.
func (w *tokenWatch) warnings() []string {
	last, _ := w.ending.Load().([]string)
	return last
}

// look reads the tokens, and logs each warning once a day. One goroutine calls it.
func (w *tokenWatch) look(dataDir string, log *slog.Logger, now time.Time) {
	a, err := ReadAuthority(dataDir)
	if a == nil || err != nil {
		return // presentAuthority warns of that
	}
	tokens, err := InvitationsOf(dataDir).List(a, now)
	if err != nil {
		return // a node that wants to join is told
	}
	var ending []string
	logged := make(map[string]time.Time)
	for _, t := range tokens {
		warning, key := TokenWarning(t, now), t.ID+t.State
		if warning == "" {
			continue
		}
		ending = append(ending, warning)
		if logged[key] = w.logged[key]; now.Sub(logged[key]) >= day {
			logged[key] = now
			log.Warn("check a token for new nodes", "warning", warning)
		}
	}
	w.logged = logged
	w.ending.Store(ending)
}

func (w *tokenWatch) metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holon_join_tokens_ending", Help: "Long-lived tokens of this data dir that are about to expire or be used up, or just were.",
	}, func() float64 { return float64(len(w.warnings())) })
}

// AuditToken adds a line to the audit log beside the authority. Commands for tokens write there, as no node need be running.
func AuditToken(dataDir, what, id string) error {
	f, err := os.OpenFile(filepath.Join(dataDir, datadir.AuthorityDir, telemetry.AuditFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	by := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		by = u.Username
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, what, 0)
	line.Add(telemetry.AuditKey, "token", "id", id, "user", by)
	return errors.Join(slog.NewJSONHandler(f, nil).Handle(context.Background(), line), f.Sync(), f.Close())
}

// InvitationsOf are the tokens that were made in a data dir.
func InvitationsOf(dataDir string) trust.Invitations {
	return trust.InvitationsIn(filepath.Join(dataDir, datadir.AuthorityDir, "tokens"))
}
