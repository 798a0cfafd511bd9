package idempotency

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/keyscope"
)

// request identifies the request that uses a key, beyond Once.Fingerprint. Package keyscope describes the values. Each is zero if it is
// unknown, as in a call from release 0.4.
type request struct {
	http, call, firstOfRoute uint64
	eventTime                int64
	// flatCall is the same as call if layout is zero.
	flatCall, layout uint64
	// values is the hash of the values of contract.ContextValue that lack MayDiffer, or zero if there are none. It applies to every key.
	values uint64
}

// requestOf returns what ctx knows about the request of once. A key that a method has made up, such as "welcome-" and a user's ID, is
// meant to match across requests. So the other hashes apply only to a key that came with the request.
func requestOf(ctx context.Context, once contract.Once) (r request) {
	if encoded := contract.EncodedValuesOf(ctx); encoded != "" {
		values, _ := url.ParseQuery(encoded) // package contract has written it
		mayDiffer := func(_ string, entries []string) bool { return len(entries) > 1 }
		maps.DeleteFunc(values, mayDiffer)
		if len(values) > 0 {
			r.values = keyscope.Hash(values.Encode())
		}
	}
	scope := keyscope.Of(ctx)
	if scope == nil || once.Key == "" {
		return r
	}
	r.eventTime = scope.EventTime
	if scope.IsFromHTTP(once.Fingerprint) {
		r.http = scope.HTTP
		r.firstOfRoute = scope.FirstOfRoute
	}
	if scope.HasKey(once.Key) {
		r.call = scope.Call
		r.flatCall = cmp.Or(scope.FlatCall, scope.Call)
		r.layout = scope.Layout
	}
	return r
}

// isTooOld reports whether an earlier attempt of the request may have stored a reply that has expired since.
func (r request) isTooOld(now time.Time) bool {
	return r.eventTime != 0 && now.Sub(time.Unix(r.eventTime, 0)) > maxEventAge
}

var digitsToWhiteSpace = strings.NewReplacer("0", " ", "1", "\t", "2", "\r")

// hashLine writes a hash in base 3, with white space for digits.
func hashLine(hash uint64) string { return digitsToWhiteSpace.Replace(strconv.FormatUint(hash, 3)) }

// trailer returns the hashes as four lines of white space, which follow the JSON of a stored reply. A row has no other place for them:
// holon cannot add a column to a module's own table, and release 0.4 compares the whole fingerprint and decodes the whole answer.
//
// A request with embedded structs gets two more lines, which release 0.5 ignores.
func (r request) trailer() string {
	if r.eventTime != 0 {
		r.http = 1 // matches no HTTP request: a job shares its keys with anonymous clients, but may work for a user
	}
	lines := "\n" + hashLine(r.http) + "\n" + hashLine(r.call) + "\n" + hashLine(r.firstOfRoute) + "\n" + hashLine(r.values)
	if r.layout != 0 {
		lines += "\n" + hashLine(r.flatCall) + "\n" + hashLine(r.layout)
	}
	return lines
}

// matches reports whether r repeats the request of a stored answer. It compares only the hashes that both have, but a reply
// to a request with context values needs the same values.
//
// A route's handler may put the time or a new ID into its call. So its first call with a key is identified by the HTTP request alone.
func (r request) matches(answer string) bool {
	lines := strings.Split(answer, "\n")[1:]
	if len(lines) < 3 {
		return true
	}
	hasValues := len(lines) > 3 && lines[3] != hashLine(0)
	if hasValues && lines[3] != hashLine(r.values) {
		return false
	}
	agrees := func(line string, hash uint64) bool { return hash == 0 || line == hashLine(0) || line == hashLine(hash) }
	if !agrees(lines[0], r.http) {
		return false
	}
	isSameFirstCall := r.firstOfRoute != 0 && lines[2] == hashLine(r.firstOfRoute)
	return agrees(lines[1], r.call) || isSameFirstCall || r.matchesWithMovedFields(lines)
}

// matchesWithMovedFields reports whether r repeats a stored call whose type had its fields in other embedded structs. If no field has
// moved, the exact hash decides.
func (r request) matchesWithMovedFields(lines []string) bool {
	flatCall := lines[1]
	layout := hashLine(0)
	if len(lines) >= 6 {
		flatCall = lines[4]
		layout = lines[5]
	}
	return layout != hashLine(r.layout) && flatCall == hashLine(r.flatCall)
}

// keyUse is a reply that the function Do or Find has returned.
type keyUse struct{ function, operation, key string }

// record notes the use, and reports whether this run of the method has made it for this user before, as a loop with one key does. A
// use inside a transaction does not count, because the transaction may run again.
func (u keyUse) record(ctx context.Context) (isRepeated bool) {
	if scope := keyscope.Of(ctx); scope != nil && u.key != "" && !contract.InTransaction(ctx) {
		_, isRepeated = scope.Used.LoadOrStore([2]any{u, contract.PrincipalOf(ctx).Subject}, nil)
	}
	return isRepeated
}
