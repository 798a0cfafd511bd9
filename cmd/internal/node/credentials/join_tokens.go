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
	// longLivedTokenLifetime tokens are in a template from which nodes start without a person, so somebody must be told before they end.
	longLivedTokenLifetime = day
	// warnBeforeExpiry is the most time before its expiry at which a token is warned of, and warnAfterExpiry how long afterwards.
	warnBeforeExpiry = 14 * day
	warnAfterExpiry  = 7 * day
)

// TokenWarning says how a long-lived token is about to end, or has just ended by itself, and is empty for all others.
func TokenWarning(t trust.TokenInfo, now time.Time) string {
	lifetime, usesLeft, expiry := t.Until.Sub(t.Created), t.Uses-t.Used, t.Until.UTC().Format(time.RFC3339)
	var problem string
	switch {
	case lifetime <= longLivedTokenLifetime || now.Sub(t.Until) > warnAfterExpiry:
		return ""
	case t.State == trust.TokenUsedUp && t.Uses > 1:
		problem = "is used up"
	case t.State == trust.TokenExpired:
		problem = "expired at " + expiry
	case t.State != trust.TokenValid:
		return ""
	case t.Until.Sub(now) < min(warnBeforeExpiry, lifetime/4):
		problem = "expires at " + expiry
	case t.Used > 0 && usesLeft <= max(1, t.Uses/10):
		problem = fmt.Sprintf("has %d of %d uses left", usesLeft, t.Uses)
	default:
		return ""
	}
	return fmt.Sprintf("token %s %s: replace it (holon token create), then revoke it (holon token revoke %[1]s)", t.ID, problem)
}

// tokenMonitor knows which tokens of the data dir are about to end. Its zero value is ready.
type tokenMonitor struct {
	lastWarnings atomic.Value
	// loggedAt is when each token was last warned of in the log.
	loggedAt map[string]time.Time
}

// warnings are those of the last look.
func (m *tokenMonitor) warnings() []string {
	last, _ := m.lastWarnings.Load().([]string)
	return last
}

// check reads the tokens, and logs each warning once a day. One goroutine calls it.
func (m *tokenMonitor) check(dataDir string, log *slog.Logger, now time.Time) {
	a, err := ReadAuthority(dataDir)
	if a == nil || err != nil {
		return // reloadingAuthority warns of that
	}
	tokens, err := JoinTokens(dataDir).List(a, now)
	if err != nil {
		return // a node that wants to join is told
	}
	var warnings []string
	logged := make(map[string]time.Time)
	for _, t := range tokens {
		warning, key := TokenWarning(t, now), t.ID+t.State
		if warning == "" {
			continue
		}
		warnings = append(warnings, warning)
		if logged[key] = m.loggedAt[key]; now.Sub(logged[key]) >= day {
			logged[key] = now
			log.Warn("a join token needs to be replaced", "warning", warning)
		}
	}
	m.loggedAt = logged
	m.lastWarnings.Store(warnings)
}

func (m *tokenMonitor) metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holon_join_tokens_ending", Help: "Long-lived tokens of this data dir that are about to expire or be used up, or just were.",
	}, func() float64 { return float64(len(m.warnings())) })
}

// AuditToken adds a line to the audit log beside the authority. Commands for tokens write there, as no node need be running.
func AuditToken(dataDir, action, id string) error {
	f, err := os.OpenFile(filepath.Join(dataDir, datadir.AuthorityDir, telemetry.AuditFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	userName := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		userName = u.Username
	}
	record := slog.NewRecord(time.Now(), slog.LevelInfo, action, 0)
	record.Add(telemetry.AuditKey, "token", "id", id, "user", userName)
	return errors.Join(slog.NewJSONHandler(f, nil).Handle(context.Background(), record), f.Sync(), f.Close())
}

// JoinTokens are the tokens that were made in a data dir.
func JoinTokens(dataDir string) trust.Invitations {
	return trust.InvitationsIn(filepath.Join(dataDir, datadir.AuthorityDir, "tokens"))
}
