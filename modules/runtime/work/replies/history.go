package replies

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/encoding/shape"
)

// MaxAge is how long any reply or claim is stored.
const MaxAge = 31 * 24 * time.Hour

// History is what a module must know about other releases to recognize a repeat of their requests. Its JSON is stored, so only add fields.
// Its methods do not change it.
type History struct {
	// TenantsSince is the Unix time at which a module with stored data has declared tenants, or 0. FirstTenant is the ID of the tenant that
	// owns the earlier replies without a tenant. It may be empty.
	TenantsSince int64  `json:"tenants_since,omitempty"`
	FirstTenant  string `json:"first_tenant,omitempty"`
	// Methods has the signatures of each method that has had several, by [ShortName] and in the order of their first starts.
	Methods map[string][]signature `json:"methods,omitempty"`
	// Subjects maps the subject of a renamed module's principal to its first subject, under which its replies are stored. Copying those
	// would not do, because older replicas of the called module go on storing replies during the deploy.
	Subjects map[string]string `json:"subjects,omitempty"`
	// AddedAt has the Unix time at which each new method first started, by [ShortName].
	AddedAt map[string]int64 `json:"added_at,omitempty"`

	// Running are the module's methods in the running release, and Digest is their shape.Digest.
	Running map[string]shape.Call `json:"-"`
	Digest  string                `json:"-"`
}

type signature struct {
	shape.Signature
	// ReplacedAt is the Unix time at which a release with another signature has started. It is zero for the current signature.
	ReplacedAt int64 `json:"replaced_at,omitempty"`
}

func (s signature) hasExpired(now time.Time) bool {
	return s.ReplacedAt != 0 && isOlderThanReplies(s.ReplacedAt, now)
}

func isOlderThanReplies(unixTime int64, now time.Time) bool {
	return now.Sub(time.Unix(unixTime, 0)) > MaxAge
}

// IsNewOrGone reports whether the method with a [MethodHash] was added within MaxAge, or is missing from the running release.
func (h History) IsNewOrGone(methodHash uint64, now time.Time) bool {
	for method := range h.Running {
		if name := ShortName(method); MethodHash(name) == methodHash {
			return !isOlderThanReplies(h.AddedAt[name], now)
		}
	}
	return h.Running != nil
}

// ContractHash returns a short hash of the module's methods as a caller has them. Calls that differ in it are from different releases.
func (h History) ContractHash(call *keyscope.Scope) uint64 {
	return keyscope.Hash(cmp.Or(call.CallerContract, h.Digest)) >> 40
}

// Signatures returns the signatures under which a method's replies may be stored, oldest first. It is empty if the method is unchanged.
func (h History) Signatures(method string, now time.Time) (signatures []shape.Signature) {
	for _, s := range h.Methods[ShortName(method)] {
		if !s.hasExpired(now) {
			signatures = append(signatures, s.Signature)
		}
	}
	return signatures
}

// Subject returns the subject under which the replies to a principal are stored.
func (h History) Subject(p contract.Principal) string {
	return cmp.Or(h.Subjects[p.Subject], p.Subject)
}

// AfterDeploy returns the history for the next release. last and next are the module's methods in the two releases. renamed maps the last
// name of each renamed module of the program to its next name.
func (h History) AfterDeploy(last, next map[string]shape.Call, renamed map[string]string, now time.Time) History {
	return History{
		Methods: h.methodsAfter(last, next, now), Subjects: h.subjectsAfter(renamed), AddedAt: h.addedAfter(last, next, now),
		TenantsSince: h.TenantsSince, FirstTenant: h.FirstTenant,
	}
}

func (h History) addedAfter(last, next map[string]shape.Call, now time.Time) map[string]int64 {
	if len(last) == 0 { // no method has stored a reply
		return nil
	}
	added := make(map[string]int64)
	for method := range next {
		added[ShortName(method)] = now.Unix()
	}
	for method := range last {
		name := ShortName(method)
		added[name] = h.AddedAt[name]
	}
	maps.DeleteFunc(added, func(_ string, at int64) bool { return isOlderThanReplies(at, now) })
	return nilIfEmpty(added)
}

func (h History) methodsAfter(last, next map[string]shape.Call, now time.Time) map[string][]signature {
	methods := make(map[string][]signature)
	for name, signatures := range h.Methods {
		methods[name] = slices.DeleteFunc(slices.Clone(signatures), func(s signature) bool { return s.hasExpired(now) })
	}
	setSignatures(methods, last, now.Unix())
	setSignatures(methods, next, 0)
	maps.DeleteFunc(methods, func(_ string, signatures []signature) bool { return len(signatures) < 2 })
	return nilIfEmpty(methods)
}

// setSignatures adds the signatures of a release to methods. A signature that is there already keeps its position.
func setSignatures(methods map[string][]signature, release map[string]shape.Call, replacedAt int64) {
	for method, call := range release {
		name := ShortName(method)
		i := slices.IndexFunc(methods[name], func(s signature) bool { return s.Method == method && maps.Equal(s.Request, call.Request) })
		if i < 0 {
			i = len(methods[name])
			methods[name] = append(methods[name], signature{Signature: shape.Signature{Method: method, Request: call.Request}})
		}
		methods[name][i].ReplacedAt = replacedAt
	}
}

func (h History) subjectsAfter(renamed map[string]string) map[string]string {
	subjects := make(map[string]string)
	maps.Copy(subjects, h.Subjects)
	for from, to := range renamed {
		before := contract.ModulePrincipal(contract.Caller(from))
		after := contract.ModulePrincipal(contract.Caller(to))
		subjects[after.Subject] = h.Subject(before)
	}
	return nilIfEmpty(subjects)
}

// nilIfEmpty keeps an empty History zero, so that it is not stored.
func nilIfEmpty[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}
