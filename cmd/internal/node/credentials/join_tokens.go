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
	"holon/transport/runtime/peers/trust"
)

const (
	day = 24 * time.Hour
	// longLivedTokenLifetime is the lifetime above which the operator is warned before a join token expires. Such a token is probably
	// in a deployment template, from which nodes start unattended.
	longLivedTokenLifetime = day
	// Warnings about a join token begin at most warnBeforeExpiry before its expiry. They end warnAfterExpiry after its expiry.
	warnBeforeExpiry = 14 * day
	warnAfterExpiry  = 7 * day
)

// TokenWarning returns a warning if a long-lived token will soon expire or be used up, or if that has just happened. It returns "" for
// all other tokens, including revoked ones.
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

// joinTokenMonitor tracks which join tokens of the data dir need a warning. The zero value is ready for use.
type joinTokenMonitor struct {
	lastWarnings atomic.Value
	// loggedAt holds when each warning was last logged, by token ID and state.
	loggedAt map[string]time.Time
}

// warnings returns the warnings from the last check. It is safe for concurrent use.
func (m *joinTokenMonitor) warnings() []string {
	last, _ := m.lastWarnings.Load().([]string)
	return last
}

// check reads the tokens and updates the warnings. It logs each warning once a day. Calls must not overlap.
func (m *joinTokenMonitor) check(dataDir string, log *slog.Logger, now time.Time) {
	a, err := ReadAuthority(dataDir)
	if a == nil || err != nil {
		return // newAuthorityReloader logs that problem
	}
	tokens, err := JoinTokenStore(dataDir).List(a, now)
	if err != nil {
		return // a node that tries to join gets that error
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

func (m *joinTokenMonitor) metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holon_join_tokens_ending", Help: "Long-lived tokens of this data dir that are about to expire or be used up, or just were.",
	}, func() float64 { return float64(len(m.warnings())) })
}

// AuditTokenAction records an action on a join token, such as its creation, in the audit log next to the certificate authority. It writes
// the file directly, because the token commands work without a running node.
func AuditTokenAction(dataDir, action, id string) error {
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

// JoinTokenStore returns the store of the join tokens that were created in a data dir.
func JoinTokenStore(dataDir string) trust.Invitations {
	return trust.InvitationsIn(filepath.Join(dataDir, datadir.AuthorityDir, "tokens"))
}
