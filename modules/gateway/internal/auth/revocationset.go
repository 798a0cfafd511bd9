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

// maxRevocations is how many revocations a gateway keeps, at about 300 bytes each.
const maxRevocations = 100_000

// lostRevocationTTL is how long a gateway keeps a revocation that the user module has lost. It is the default lifetime of a session, because
// the session is back and can be refreshed.
const lostRevocationTTL = 30 * 24 * time.Hour

var errRevoked = status.New(status.Unauthenticated, "token_revoked", "the token was revoked").
	With(status.DetailHint, "refresh the session, or sign in again if it has ended")

// tokenOrigin is where one of holon's own tokens stands in the list of revocations.
type tokenOrigin struct {
	// seq is the last revocation before the token.
	seq     int64
	session string
	// issuedAt and opened are the times of the token and of its session, in microseconds since 1970. Only lost revocations need them.
	issuedAt, sessionOpenedAt int64
}

// originFromClaims reads the origin from a verified token. Earlier releases wrote none, so the time of issue stands in. It is rounded
// down: a revocation in the same second applies.
func originFromClaims(c *claims) *tokenOrigin {
	o := &tokenOrigin{}
	if json.Unmarshal(c.raw["rev"], &o.seq) != nil {
		o.seq = c.IssuedAt.UnixMicro()
	}
	_ = json.Unmarshal(c.raw["sid"], &o.session) // a token may have none
	o.issuedAt = max(o.seq, c.IssuedAt.UnixMicro())
	o.sessionOpenedAt = o.issuedAt
	if id, err := uuid.Parse(o.session); err == nil {
		// A UUIDv7 has milliseconds. Round up: a change of the password opens a session just after its revocation.
		o.sessionOpenedAt = time.Unix(id.Time().UnixTime()).Add(time.Millisecond).UnixMicro()
	}
	return o
}

// revocationTarget is what a revocation is about. The zero target is every token.
type revocationTarget struct{ user, session, role string }

// revocation is an entry of the user module's list, as a gateway keeps it.
type revocation struct {
	user.Revocation
	// Lost says that the user module no longer has it, because its data was restored.
	Lost bool `json:"lost,omitempty"`
	// Merged says that it stands for the oldest entries of a full list, and ends no session.
	Merged bool `json:"merged,omitempty"`
}

// isAfter reports whether the revocation came after a token. Restored data gives new sessions a low seq, and may give a high one to a
// session that is back. So for a lost revocation the time decides, and a refresh does not get around it.
func (v revocation) isAfter(o *tokenOrigin) bool {
	switch {
	case !v.Lost:
		return o.seq < v.Seq
	case v.Merged:
		return o.issuedAt < v.Seq
	}
	return v.Session != "" || o.sessionOpenedAt < v.Seq
}

// revocationSet holds the last revocation of each target.
type revocationSet struct {
	byTarget map[revocationTarget]revocation
	// lastSeq is the highest Seq that is not lost. hasLost says that any is.
	lastSeq int64
	hasLost bool
}

func newRevocationSet(list []revocation) *revocationSet {
	r := &revocationSet{byTarget: make(map[revocationTarget]revocation, len(list))}
	r.add(list)
	return r
}

// add takes revocations in the order of their Seq.
func (r *revocationSet) add(list []revocation) {
	for _, v := range list {
		r.byTarget[revocationTarget{v.User, v.Session, v.Role}], r.hasLost = v, r.hasLost || v.Lost
		if !v.Lost {
			r.lastSeq = v.Seq
		}
	}
}

// keepLost adds the revocations of an earlier list that r lacks, although they have not expired.
func (r *revocationSet) keepLost(earlier *revocationSet, now time.Time) {
	for t, v := range earlier.byTarget {
		if v.Seq <= r.byTarget[t].Seq || now.After(v.Until.Add(clockLeeway)) {
			continue
		}
		if !v.Lost {
			// Seq is capped, or a clock that was ahead would end sessions that are yet to be opened.
			v.Lost, v.Seq, v.Until = true, min(v.Seq, now.UnixMicro()), now.Add(lostRevocationTTL)
		}
		r.add([]revocation{v})
	}
}

// apply refuses a token that was revoked, and takes revoked roles from the principal of another.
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

// prune returns, in order, the revocations whose tokens may still be valid, and the last one. If they are more than most, a
// revocation of every token takes the place of the oldest: forgetting must not bring a token back, and the others can refresh.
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

// revocationFile keeps revocations between starts, in their order, as one JSON object a line.
type revocationFile string

// read returns nothing for a file that does not exist. For a damaged one it returns an error and the lines before the damage.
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

// append fails if the file is gone: a list with a gap must not pass for the whole.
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
