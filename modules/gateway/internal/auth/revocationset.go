package auth

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/formats"
	"holon/transport/status"
)

// maxRevocations is the default limit for stored revocations, which take about 300 bytes each.
const maxRevocations = 100_000

// lostRevocationTTL is how long a gateway keeps a token revocation that the user module has lost in a restore from a backup. Such a
// restore makes the revoked session valid again, so the gateway must block it for a session's default lifetime.
const lostRevocationTTL = 30 * 24 * time.Hour

var errRevoked = status.New(status.Unauthenticated, "token_revoked", "the token was revoked").
	With(status.DetailHint, "refresh the session, or sign in again if it has ended")

// tokenIssueInfo holds what is needed to decide whether a token was issued before or after a revocation.
type tokenIssueInfo struct {
	// seq is the sequence number of the latest revocation at the time when the token was issued.
	seq     int64
	session string
	// issuedAt and sessionOpenedAt are in microseconds since 1970. They replace seq in comparisons after the user module was restored
	// from a backup, which makes sequence numbers unreliable.
	issuedAt, sessionOpenedAt int64
}

// issueInfoFromClaims reads when a verified token was issued, so that the token can be compared with revocations. The rev claim holds
// the sequence number of the latest revocation at that time.
func issueInfoFromClaims(c *claims) *tokenIssueInfo {
	o := &tokenIssueInfo{}
	_ = json.Unmarshal(c.raw["rev"], &o.seq)     // without the claim, the token counts as older than every revocation
	_ = json.Unmarshal(c.raw["sid"], &o.session) // the claim is optional
	o.issuedAt = max(o.seq, c.IssuedAt.UnixMicro())
	o.sessionOpenedAt = o.issuedAt
	if openedAt := uuidv7.Time(o.session); !openedAt.IsZero() {
		// The session ID is a UUIDv7, whose timestamp has millisecond precision. Round the timestamp up. A password change revokes the
		// old sessions and opens a new session at once, and the new session must not appear older than the revocation.
		o.sessionOpenedAt = openedAt.Add(time.Millisecond).UnixMicro()
	}
	return o
}

// revocationTarget identifies the tokens that a revocation applies to. The zero value means all tokens.
type revocationTarget struct{ user, session, role string }

// revocation is an entry in the user module's list of revoked tokens, together with two flags that only the gateway keeps.
type revocation struct {
	user.Revocation
	// Lost is true if the user module no longer has the entry, because its data was restored from a backup.
	Lost bool `json:"lost,omitempty"`
	// Merged is true if this entry stands for many old revocations that were combined to save space. It revokes all access tokens
	// issued before it, but users can still refresh their sessions.
	Merged bool `json:"merged,omitempty"`
}

// happenedAfterTokenIssued reports whether the revocation happened after a token was issued. Normally it compares sequence numbers. If
// the user module lost the revocation in a restore from a backup, it compares times instead. It then uses the start of the token's
// session, so that a refreshed token stays revoked. An entry that merges old revocations uses the token's own issue time.
func (v revocation) happenedAfterTokenIssued(issueInfo *tokenIssueInfo) bool {
	switch {
	case !v.Lost:
		return issueInfo.seq < v.Seq
	case v.Merged:
		return issueInfo.issuedAt < v.Seq
	}
	return v.Session != "" || issueInfo.sessionOpenedAt < v.Seq
}

// revocationSet holds the latest revocation for each user, session or role, and for all tokens together.
type revocationSet struct {
	byTarget map[revocationTarget]revocation
	// lastSeq is the highest sequence number among the revocations that the user module still has. hasLost is true if the set also has
	// revocations that the module lost in a restore from a backup.
	lastSeq int64
	hasLost bool
}

func newRevocationSet(list []revocation) *revocationSet {
	r := &revocationSet{byTarget: make(map[revocationTarget]revocation, len(list))}
	r.add(list)
	return r
}

// add inserts revocations, which must be sorted by Seq.
func (r *revocationSet) add(list []revocation) {
	for _, v := range list {
		r.byTarget[revocationTarget{v.User, v.Session, v.Role}], r.hasLost = v, r.hasLost || v.Lost
		if !v.Lost {
			r.lastSeq = v.Seq
		}
	}
}

// keepEntriesLostInRestore preserves the revocations that the user module has lost in a restore from a backup. It copies the unexpired
// entries that are missing in r from the previous set. Each copy gets the Lost flag.
func (r *revocationSet) keepEntriesLostInRestore(previous *revocationSet, now time.Time) {
	for t, v := range previous.byTarget {
		if v.Seq <= r.byTarget[t].Seq || now.After(v.Until.Add(clockLeeway)) {
			continue
		}
		if !v.Lost {
			// The revocation's sequence number, Seq, is a timestamp. Cap it at the current time. If it came from a clock that was
			// ahead, it would otherwise revoke future sessions too.
			v.Lost, v.Seq, v.Until = true, min(v.Seq, now.UnixMicro()), now.Add(lostRevocationTTL)
		}
		r.add([]revocation{v})
	}
}

// checkToken rejects a revoked token, and removes revoked roles from the principal of a valid one.
func (r *revocationSet) checkToken(p contract.Principal, issueInfo *tokenIssueInfo) (contract.Principal, error) {
	if issueInfo.seq >= r.lastSeq && !r.hasLost {
		return p, nil
	}
	revokes := func(t revocationTarget) bool {
		v, ok := r.byTarget[t]
		return ok && v.happenedAfterTokenIssued(issueInfo) && (v.Except == "" || v.Except != issueInfo.session)
	}
	if revokes(revocationTarget{}) || revokes(revocationTarget{user: p.Subject}) || revokes(revocationTarget{user: p.Subject, session: issueInfo.session}) {
		return contract.Principal{}, errRevoked.WithCause(fmt.Errorf("user %s, session %q", p.Subject, issueInfo.session))
	}
	roleRevoked := func(role string) bool { return revokes(revocationTarget{user: p.Subject, role: role}) }
	if slices.ContainsFunc(p.Roles, roleRevoked) {
		p.Roles = slices.DeleteFunc(slices.Clone(p.Roles), roleRevoked)
	}
	return p, nil
}

// prune returns the revocations that are still needed, sorted by Seq. These are the latest revocation, and all whose tokens may not
// have expired.
//
// If more than maxEntries remain, the oldest are merged into one entry that revokes all earlier tokens. Unaffected users then have to
// refresh their tokens. That is better than dropping entries, which would make revoked tokens valid again.
func (r *revocationSet) prune(now time.Time, maxEntries int) (list []revocation, merged int) {
	list = slices.SortedFunc(maps.Values(r.byTarget), func(a, b revocation) int { return cmp.Compare(a.Seq, b.Seq) })
	list = slices.DeleteFunc(list, func(v revocation) bool { return v.Seq != r.lastSeq && now.After(v.Until.Add(clockLeeway)) })
	if len(list) <= maxEntries {
		return list, 0
	}
	merged = len(list) - maxEntries + 1
	lastToExpire := slices.MaxFunc(list[:merged], func(a, b revocation) int { return a.Until.Compare(b.Until) })
	list[merged-1] = revocation{user.Revocation{Seq: list[merged-1].Seq, Until: lastToExpire.Until}, list[merged-1].Lost, true}
	return list[merged-1:], merged
}

// revocationFile is the path of the file that saves revocations between starts, in order, with one JSON object per line.
type revocationFile string

// read loads the saved token revocations. A missing file gives an empty list. For a damaged file, read returns the entries before the
// damage, and an error.
func (f revocationFile) read() (list []revocation, err error) {
	raw, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for d := json.NewDecoder(bytes.NewReader(raw)); err == nil; {
		var v revocation
		if err = d.Decode(&v); err == nil {
			list = append(list, v)
		}
	}
	if errors.Is(err, io.EOF) {
		return list, nil
	}
	return list, fmt.Errorf("%s: %w", f, err)
}

func (f revocationFile) replace(list []revocation) error {
	raw, err := encodeJSONLines(list)
	if err != nil {
		return err
	}
	return formats.Replace(string(f), raw)
}

// append adds entries to the file. It fails if the file is gone, because a new file with only the latest entries would look complete.
func (f revocationFile) append(list []revocation) error {
	raw, err := encodeJSONLines(list)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(string(f), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(raw)
	return errors.Join(err, file.Sync(), file.Close())
}

func encodeJSONLines(list []revocation) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	for _, v := range list {
		if err := e.Encode(v); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}
