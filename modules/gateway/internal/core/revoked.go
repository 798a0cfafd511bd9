package core

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// maxRevocations is how many revocations a gateway keeps, at about 300 bytes each.
const maxRevocations = 100_000

var errRevoked = status.New(status.Unauthenticated, "token_revoked", "the token was revoked").
	With(status.DetailHint, "refresh the session, or sign in again if it has ended")

// origin is where one of holon's own tokens stands in the list of revocations.
type origin struct {
	// seq is the last revocation before the token.
	seq     int64
	session string
}

// originOf reads the origin from a verified token. Earlier releases wrote none, so the time of issue stands in. It is rounded
// down: a revocation in the same second applies.
func originOf(c *claims) *origin {
	o := &origin{}
	if json.Unmarshal(c.all["rev"], &o.seq) != nil {
		o.seq = c.IssuedAt.UnixMicro()
	}
	_ = json.Unmarshal(c.all["sid"], &o.session) // a token may have none
	return o
}

// target is what a revocation is about. The zero target is every token.
type target struct{ user, session, role string }

// revoked holds the last revocation of each target.
type revoked struct {
	all map[target]user.Revocation
	// last is the highest Seq.
	last int64
}

func newRevoked(list []user.Revocation) *revoked {
	r := &revoked{all: make(map[target]user.Revocation, len(list))}
	r.add(list)
	return r
}

// add takes revocations in the order of their Seq.
func (r *revoked) add(list []user.Revocation) {
	for _, v := range list {
		r.all[target{v.User, v.Session, v.Role}], r.last = v, v.Seq
	}
}

// apply refuses a token that was revoked, and takes revoked roles from the principal of another.
func (r *revoked) apply(p contract.Principal, o *origin) (contract.Principal, error) {
	if o.seq >= r.last {
		return p, nil
	}
	hit := func(t target) bool {
		v, ok := r.all[t]
		return ok && o.seq < v.Seq && (v.Except == "" || v.Except != o.session)
	}
	if hit(target{}) || hit(target{user: p.Subject}) || hit(target{user: p.Subject, session: o.session}) {
		return contract.Principal{}, errRevoked.Because(fmt.Errorf("user %s, session %q", p.Subject, o.session))
	}
	lost := func(role string) bool { return hit(target{user: p.Subject, role: role}) }
	if slices.ContainsFunc(p.Roles, lost) {
		p.Roles = slices.DeleteFunc(slices.Clone(p.Roles), lost)
	}
	return p, nil
}

// needed returns, in order, the revocations whose tokens may still be valid, and the last one. If they are more than most, a
// revocation of every token takes the place of the oldest: forgetting must not bring a token back, and the others can refresh.
func (r *revoked) needed(now time.Time, most int) (list []user.Revocation, merged int) {
	list = slices.SortedFunc(maps.Values(r.all), func(a, b user.Revocation) int { return cmp.Compare(a.Seq, b.Seq) })
	list = slices.DeleteFunc(list, func(v user.Revocation) bool { return v.Seq != r.last && now.After(v.Until.Add(leeway)) })
	if len(list) <= most {
		return list, 0
	}
	merged = len(list) - most + 1
	longest := slices.MaxFunc(list[:merged], func(a, b user.Revocation) int { return a.Until.Compare(b.Until) })
	list[merged-1] = user.Revocation{Seq: list[merged-1].Seq, Until: longest.Until}
	return list[merged-1:], merged
}
