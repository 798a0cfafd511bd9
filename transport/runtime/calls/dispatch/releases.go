package dispatch

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/status"
)

// The handshake has a digest of each module's methods. If it differs from the caller's, the caller sends its own fields of the method with
// each call. The serving node compares them with its own before the handler runs, so a refused call has had no effect.

// maxCallerFields keeps a call's header within its limit. Without the description, the decoder still finds a renamed field.
const maxCallerFields = 12 << 10

// callerFields describes a method as the calling node's release has it.
type callerFields struct {
	shape.Call
	// EarlierReplies are the fields of the replies that the caller can convert.
	EarlierReplies []shape.Fields `json:"earlier_replies,omitempty"`
	// Contract is the digest of the module's methods, and Started the Unix time in milliseconds at which the caller has started.
	Contract string `json:"contract"`
	Started  int64  `json:"started"`
}

// describeFields returns the encoded callerFields of a method.
func (d *Dispatcher) describeFields(m contract.Info) string {
	own := callerFields{
		Call:     shape.Call{Request: shape.CBOR.FieldsOf(m.Req), Reply: shape.CBOR.FieldsOf(m.Resp)},
		Contract: d.remoteModule(m.Name).digest(), Started: d.epoch.UnixMilli(),
	}
	for _, t := range shape.CBOR.ConversionsOf(m.Resp).EarlierTypes() {
		own.EarlierReplies = append(own.EarlierReplies, shape.CBOR.FieldsOf(t))
	}
	text, _ := json.Marshal(own) // it has only strings and numbers
	return string(text)
}

// fieldChecker decides whether one module can serve the callers of other releases.
type fieldChecker struct {
	removed map[string][]string
	// versions is the module's entry in shape.History.Contracts, and since is the value of this release's version there.
	versions map[string]int64
	since    int64
	// results caches a checkedFields by method and description.
	results sync.Map
}

// checkedFields holds the fields of a caller's request, the digest of its contract, and the names of the fields that a call would lose.
type checkedFields struct {
	request  shape.Fields
	contract string
	lost     []string
}

// SetHistory tells the dispatcher which fields of a module's methods earlier releases had. Without that, it can find a renamed field, but
// takes a removed field for an added one.
func (d *Dispatcher) SetHistory(c contract.Contract, h shape.History) {
	versions := h.Contracts[c.Module]
	d.fieldCheckers.Store(c.Module, &fieldChecker{removed: h.Removed, versions: versions, since: versions[shape.Digest(shape.CallsOf(c))]})
}

// checkFields returns what the caller has described, which is zero if it has the same contract. It fails if the caller would send or
// get a wrong zero.
func (d *Dispatcher) checkFields(m *contract.Info, described string) (checkedFields, error) {
	if described == "" {
		return checkedFields{}, nil
	}
	found, _ := d.fieldCheckers.LoadOrStore(m.Module(), new(fieldChecker))
	c := found.(*fieldChecker)
	key := [2]string{m.Name, described}
	result, ok := c.results.Load(key)
	if !ok {
		var caller callerFields
		if err := json.Unmarshal([]byte(described), &caller); err != nil {
			return checkedFields{}, status.New(status.Malformed, "", "the caller's description of %s cannot be read", m.Name).WithCause(err)
		}
		result, _ = c.results.LoadOrStore(key, checkedFields{caller.Request, caller.Contract, c.lostFields(*m, caller)})
	}
	checked := result.(checkedFields)
	if checked.lost != nil {
		return checkedFields{}, fieldsDifferError(m.Name, checked.lost)
	}
	return checked, nil
}

func (c *fieldChecker) lostFields(m contract.Info, caller callerFields) (lost []string) {
	request := shape.Compare(caller.Request, shape.CBOR.FieldsOf(m.Req))
	removed := slices.Concat(c.removed[m.Name+" request"], request.Omitted, request.Retyped) // between two types, these need no history
	if c.isLater(caller) {
		removed = append(removed, request.Absent...)
	}
	if request.IsAddition() || !shape.CBOR.Converts(m.Req, caller.Request) {
		lost = request.Lost(removed)
	}
	own := shape.CBOR.FieldsOf(m.Resp)
	reply := shape.Compare(own, caller.Reply)
	if reply.IsAddition() || !slices.ContainsFunc(caller.EarlierReplies, func(f shape.Fields) bool { return f.ReadsAll(own) }) {
		lost = append(lost, reply.Lost(slices.Concat(c.removed[m.Name+" reply"], reply.Omitted, reply.Retyped))...)
	}
	return lost
}

// isLater reports whether a caller is later than this release: the module has never run the caller's version, and the caller has started
// after this one.
func (c *fieldChecker) isLater(caller callerFields) bool {
	return c.since != 0 && c.versions[caller.Contract] == 0 && caller.Started > c.since
}

// reasonIncompatible is the reason of every call that fails because its two nodes run different releases.
const reasonIncompatible = "module_incompatible"

func fieldsDifferError(method string, fields []string) *status.Error {
	return status.New(status.Unavailable, reasonIncompatible, "the caller of %s runs another release, which differs in the fields %s",
		method, strings.Join(fields, ", ")).With(status.DetailRetryAfter, "1")
}

// refusalForFields returns the error with which another node has refused a call for its fields, or nil if err is no such refusal.
func refusalForFields(err error) *status.Error {
	for ; err != nil; err = errors.Unwrap(err) {
		if e, ok := err.(*status.Error); ok && e.Reason == reasonIncompatible { //nolint:errorlint // errors.As would stop at the wrapper, which converts itself
			return e
		}
	}
	return nil
}
