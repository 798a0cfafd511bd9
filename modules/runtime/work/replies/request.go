package replies

import (
	"context"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/tenancy"
)

// httpOfJob marks the reply of a job. It matches no HTTP request, so that release 0.6 does not give that reply to a client.
const httpOfJob = 1

// request identifies the request that uses a key, beyond Once.Fingerprint. Package keyscope describes the values. Each is zero if it is
// unknown.
type request struct {
	http, call, firstOfRoute uint64
	eventTime                int64
	fingerprint              []byte
	// source selects the set of keys, unless isOfUser is true. Background work has no user, so a user's keys need no second set.
	source   keyscope.Source
	isOfUser bool
	// scope is nil if the work has none. signatures are those that its method has had.
	scope      *keyscope.Scope
	signatures []shape.Signature
	history    History
	// values is the hash of the values of contract.ContextValue that lack MayDiffer, or zero if there are none. It applies to every key.
	// A module with tenants does not compare it, but stores it for a release without them.
	values     uint64
	hasTenants bool
}

// requestOf returns what ctx knows about the request of once. A key that a method has made up, such as "welcome-" and a user's ID, is
// meant to match across requests. So the other hashes apply only to a key that came with the request.
func (s *Store) requestOf(ctx context.Context, once contract.Once) (r request) {
	if encoded := callctx.EncodedValuesOf(ctx); encoded != "" {
		values, _ := url.ParseQuery(tenancy.ToCompare(encoded)) // package contract has written it
		r.values = hashOfValues(values)
	}
	r.hasTenants = s.db.Tenant() != ""
	r.fingerprint = once.Fingerprint
	principal := contract.PrincipalOf(ctx)
	r.isOfUser = principal.Subject != "" && !principal.Module()
	scope := keyscope.Of(ctx)
	r.source = scope.Source()
	if scope == nil || once.Key == "" {
		return r
	}
	r.scope = scope
	r.eventTime = scope.EventTime
	if scope.IsFromHTTP(once.Fingerprint) {
		r.http = scope.HTTP
		r.firstOfRoute = scope.FirstOfRoute
	}
	if scope.HasKey(once.Key) {
		r.call = scope.Call
	}
	if scope.Method != nil {
		r.history = s.history()
		r.signatures = r.history.Signatures(scope.Method.Name, s.now())
	}
	return r
}

// hashOfValues returns request.values. It removes the values with MayDiffer from its argument.
func hashOfValues(values url.Values) uint64 {
	mayDiffer := func(_ string, entries []string) bool { return len(entries) > 1 }
	maps.DeleteFunc(values, mayDiffer)
	if len(values) == 0 {
		return 0
	}
	return keyscope.Hash(values.Encode())
}

// isTooOld reports whether an earlier attempt of the request may have stored a reply that has expired since.
func (r request) isTooOld(now time.Time) bool {
	return r.eventTime != 0 && now.Sub(time.Unix(r.eventTime, 0)) > maxEventAge
}

// hasCall reports whether the key came with the request of a method.
func (r request) hasCall() bool { return r.call != 0 && r.scope.Request != nil }

func (r request) methodHash() uint64 {
	return MethodHash(ShortName(r.scope.Method.Name))
}

// hashes returns the hashes for a reply of the given type, and the calls to claim. A release finds only a claim of the call as it would
// have made it.
func (r request) hashes(reply reflect.Type) (_ Hashes, claims []uint64) {
	t := Hashes{HTTP: r.http, Call: r.call, FirstOfRoute: r.firstOfRoute, Values: r.values, Source: r.source}
	if r.eventTime != 0 {
		t.HTTP = httpOfJob
	}
	isInMethod := r.scope != nil && r.scope.Method != nil
	if isInMethod && r.scope.Method.Resp == reply {
		t.Method = r.methodHash()
	}
	if !r.hasCall() {
		return t, []uint64{r.call}
	}
	hashes := r.scope.Request.Hashes(r.signatures)
	t.Origin = r.scope.Origin
	t.Called = r.methodHash()
	t.Contract = r.history.ContractHash(r.scope)
	t.Versions = hashes.Versions
	slices.Sort(hashes.Plain) // two releases must lock the rows in the same order
	return t, hashes.Plain
}

// verdict is the result of comparing a request with that of a stored reply.
type verdict int

const (
	otherRequest verdict = iota
	sameRequest
	// incomparable requests are from releases that differ in the method, and are not known to differ in a value.
	incomparable
)

// checkRepeats fails unless r may get the reply with the given hashes. If a deploy has made the requests incomparable, their origins
// decide.
func (r request) checkRepeats(first Hashes, now time.Time) error {
	switch v := r.compare(first, now); {
	case v == sameRequest, v == incomparable && r.hasOriginOf(first):
		return nil
	case v == incomparable && !r.scope.ReusesKey:
		return errOtherRelease
	default:
		return errKeyReused
	}
}

// compare compares only the hashes that both requests have, but without tenants, a reply to a request with context values needs the same values.
func (r request) compare(first Hashes, now time.Time) verdict {
	agree := func(a, b uint64) bool { return a == 0 || b == 0 || a == b }
	hasOtherValues := !r.hasTenants && first.Values != 0 && first.Values != r.values
	switch {
	case hasOtherValues, !agree(first.HTTP, r.http):
		return otherRequest
	case agree(first.Call, r.call), r.repeatsFirstOfRoute(first):
		return sameRequest
	case !r.hasCall(), first.HTTP == httpOfJob && r.eventTime == 0: // only a job retries the call of a job
		return otherRequest
	case first.Versions == nil:
		return r.compareCallOf05(first, now)
	default:
		return r.compareCall(first, now)
	}
}

func (r request) compareCall(first Hashes, now time.Time) verdict {
	hashes := r.scope.Request.Hashes(r.signatures)
	isSameMethod := first.Called == r.methodHash()
	mayDiffer := r.firstOfRoute != 0 && r.hasOriginOf(first) // see repeatsFirstOfRoute
	switch {
	case hashes.Differs(first.Versions) && !mayDiffer:
		return otherRequest
	case isSameMethod && hashes.Repeats(first.Versions):
		return sameRequest
	case isSameMethod || r.mayReplaceMethodOf(first, now):
		return incomparable
	default:
		return otherRequest
	}
}

// mayReplaceMethodOf reports whether a deploy may have put the method of r in the place of the stored call's method.
func (r request) mayReplaceMethodOf(first Hashes, now time.Time) bool {
	if first.Contract == r.history.ContractHash(r.scope) {
		return false
	}
	return r.history.IsNewOrGone(first.Called, now) || r.history.IsNewOrGone(r.methodHash(), now)
}

// compareCallOf05 is compareCall for a reply of holon 0.5. That keeps no signatures, so the oldest one is that of the last release which
// was built with it.
func (r request) compareCallOf05(first Hashes, now time.Time) verdict {
	oldest := r.signatures[:min(len(r.signatures), 1)]
	hashes := r.scope.Request.Hashes(oldest)
	switch {
	case slices.Contains(hashes.Plain, first.Call):
		return sameRequest
	case !hashes.IsComplete, r.history.IsNewOrGone(r.methodHash(), now):
		return incomparable
	default:
		return otherRequest
	}
}

// hasOriginOf reports whether r and the stored call are known to be the same call in two attempts of one job, step or HTTP request.
func (r request) hasOriginOf(first Hashes) bool {
	if first.Origin == 0 { // release 0.5 knows no origins
		return first.HTTP == httpOfJob && r.scope.IsFirstOfStep()
	}
	isRetriedWork := r.eventTime != 0 || r.http != 0 // two equal HTTP requests are one piece of work only if the key is theirs
	return isRetriedWork && first.Origin == r.scope.Origin
}

// repeatsFirstOfRoute reports whether both calls are the first that a route's handler has made to the method with the key. The handler may
// put the time or a new ID into that call, so the HTTP request alone identifies it.
func (r request) repeatsFirstOfRoute(first Hashes) bool {
	if r.firstOfRoute == 0 {
		return false
	}
	hasStoredName := func(s shape.Signature) bool { return keyscope.Hash(s.Method) == first.FirstOfRoute }
	return r.firstOfRoute == first.FirstOfRoute || slices.ContainsFunc(r.signatures, hasStoredName)
}

// keyUse is a reply that the function Do or Find has returned. subject is the result of Store.subjectOf.
type keyUse struct{ function, subject, operation, key string }

// record notes the use, and reports whether this run of the method has made it before, as a loop with one key does. A
// use inside a transaction does not count, because the transaction may run again.
func (u keyUse) record(ctx context.Context) (isRepeated bool) {
	if scope := keyscope.Of(ctx); scope != nil && u.key != "" && !callctx.InTransaction(ctx) {
		_, isRepeated = scope.Used.LoadOrStore(u, nil)
	}
	return isRepeated
}
