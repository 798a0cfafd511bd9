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

	"github.com/google/uuid"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/formats"
	"holon/transport/status"
)

// maxRevocations is the default limit for stored revocations, which take about 300 bytes each.
const maxRevocations = 100_000

// lostRevocationTTL is how long a gateway keeps a revocation that the user module has lost in a restore. The restore also brings back
// the session, which can be refreshed, so this is the default lifetime of a session.
const lostRevocationTTL = 30 * 24 * time.Hour

var errRevoked = status.New(status.Unauthenticated, "token_revoked", "the token was revoked").
	With(status.DetailHint, "refresh the session, or sign in again if it has ended")

// tokenOrigin records when a token of the user module was issued, relative to the list of revocations.
type tokenOrigin struct {
	// seq is the Seq of the last revocation before the token was issued.
	seq     int64
	session string
	// issuedAt and sessionOpenedAt are in microseconds since 1970. Only lost revocations are compared with them.
	issuedAt, sessionOpenedAt int64
}

// originFromClaims reads the origin from a verified token. Tokens of earlier releases have no rev claim, so their time of issue is
// used. That time is rounded down, so a revocation in the same second applies to the token.
func originFromClaims(c *claims) *tokenOrigin {
	o := &tokenOrigin{}
	if json.Unmarshal(c.raw["rev"], &o.seq) != nil {
		o.seq = c.IssuedAt.UnixMicro()
	}
	_ = json.Unmarshal(c.raw["sid"], &o.session) // the claim is optional
	o.issuedAt = max(o.seq, c.IssuedAt.UnixMicro())
	o.sessionOpenedAt = o.issuedAt
	if id, err := uuid.Parse(o.session); err == nil {
		// A UUIDv7 has a precision of milliseconds. Round up, because a password change opens a new session just after its revocation.
		o.sessionOpenedAt = time.Unix(id.Time().UnixTime()).Add(time.Millisecond).UnixMicro()
	}
	return o
}

// revocationTarget identifies the tokens that a revocation applies to. The zero value means all tokens.
type revocationTarget struct{ user, session, role string }

// revocation is an entry of the user module's list, with the gateway's own flags.
type revocation struct {
	user.Revocation
	// Lost is true if the user module no longer has the entry, because its data was restored from a backup.
	Lost bool `json:"lost,omitempty"`
	// Merged is true if the entry replaces the oldest entries of a full list. It revokes access tokens, but does not end sessions.
	Merged bool `json:"merged,omitempty"`
}

// isAfter reports whether the revocation happened after a token was issued. After a restore, seq is unreliable: new sessions get a low
// one, and a restored session may get a high one. A lost revocation is therefore compared by time, in a way that refreshing the
// session cannot evade.
func (v revocation) isAfter(o *tokenOrigin) bool {
	switch {
	case !v.Lost:
		return o.seq < v.Seq
	case v.Merged:
		return o.issuedAt < v.Seq
	}
	return v.Session != "" || o.sessionOpenedAt < v.Seq
}

// revocationSet holds the latest revocation for each target.
type revocationSet struct {
	byTarget map[revocationTarget]revocation
	// lastSeq is the highest Seq of an entry that is not lost. hasLost is true if any entry is lost.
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

// keepLost copies the unexpired revocations that only the earlier set has, and marks them as lost.
func (r *revocationSet) keepLost(earlier *revocationSet, now time.Time) {
	for t, v := range earlier.byTarget {
		if v.Seq <= r.byTarget[t].Seq || now.After(v.Until.Add(clockLeeway)) {
			continue
		}
		if !v.Lost {
			// Seq is capped at the current time. Otherwise a clock that was ahead would revoke sessions that are opened later.
			v.Lost, v.Seq, v.Until = true, min(v.Seq, now.UnixMicro()), now.Add(lostRevocationTTL)
		}
		r.add([]revocation{v})
	}
}

// apply rejects a revoked token, and removes revoked roles from the principal of a valid one.
func (r *revocationSet) apply(p contract.Principal, o *tokenOrigin) (contract.Principal, error) {
	if o.seq >= r.lastSeq && !r.hasLost {
		return p, nil
	}
	revokes := func(t revocationTarget) bool {
		v, ok := r.byTarget[t]
		return ok && v.isAfter(o) && (v.Except == "" || v.Except != o.session)
	}
	if revokes(revocationTarget{}) || revokes(revocationTarget{user: p.Subject}) || revokes(revocationTarget{user: p.Subject, session: o.session}) {
		return contract.Principal{}, errRevoked.WithCause(fmt.Errorf("user %s, session %q", p.Subject, o.session))
	}
	roleRevoked := func(role string) bool { return revokes(revocationTarget{user: p.Subject, role: role}) }
	if slices.ContainsFunc(p.Roles, roleRevoked) {
		p.Roles = slices.DeleteFunc(slices.Clone(p.Roles), roleRevoked)
	}
	return p, nil
}

// prune returns the revocations whose tokens may still be valid, and the latest revocation, sorted by Seq. If there are more than
// maxEntries, it merges the oldest into one entry that revokes all tokens up to that point. Dropping them would make revoked tokens
// valid again, whereas the other users only have to refresh.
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

// read returns nothing if the file does not exist. For a damaged file it returns the entries before the damage, and an error.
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
