package decode

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
)

const (
	// MaxDepth is how deep the lists and objects of a body may be nested. Each level takes stack.
	MaxDepth = 500
	// MaxGrowth limits the memory of the decoded values, as a multiple of the body's size. Three bytes such as "{}," can fill a large
	// struct. A small body counts as minCountedSize bytes.
	MaxGrowth      = 16
	minCountedSize = 1 << 20
)

var (
	errTooDeep  = status.New(status.TooLarge, "", "the request body is nested over %d levels deep", MaxDepth)
	errTooLarge = status.New(status.TooLarge, "", "the request body has too many values for its size").
			With(status.DetailHint, "send fewer items in one request")
	// errEnough stops a reader that need not find further faults.
	errEnough = errors.New("enough faults have been found")
)

// JSON decodes and validates a body.
type JSON struct{ root *node }

// Decode reads a body into the zero value v, and adds the ways in which it misses the schema to faults. The error is a *SyntaxError or a
// *status.Error. After an error or a fault, v is incomplete.
func (d *JSON) Decode(body []byte, v reflect.Value, faults *Faults) error {
	body = bytes.TrimPrefix(body, []byte("\ufeff")) // RFC 8259 allows a reader to ignore it
	r := newReader("body", faults, len(body))
	defer r.release()
	r.document(d.root, body, v)
	if _, isSyntax := errors.AsType[*jsontext.SyntacticError](r.err); isSyntax || errors.Is(r.err, io.EOF) {
		return explainSyntax(body, r.err)
	}
	if errors.Is(r.err, errEnough) {
		return nil
	}
	return r.err
}

// reader reads one body or parameter. Its methods take the Go value to fill, which is invalid if they only validate.
type reader struct {
	source *source
	faults *Faults
	// err stops the reading. The methods do nothing of note while it is set, so only loops check it.
	err error
	// isTrial is true while the reader only finds out whether a value fits an alternative.
	isTrial bool
	// isParam is true if the values are the texts of a parameter.
	isParam bool
	// budget is how many bytes may still be allocated or read a second time.
	budget int

	// root and path locate the current value.
	root string
	path []step
	// presences is a stack with an element for each member of the objects that are open.
	presences []presence
}

var readers = sync.Pool{New: func() any { return new(reader) }}

func newReader(root string, faults *Faults, size int) *reader {
	r := readers.Get().(*reader)
	*r = reader{root: root, faults: faults, budget: MaxGrowth * max(size, minCountedSize), path: r.path[:0], presences: r.presences[:0]}
	return r
}

func (r *reader) release() {
	clear(r.path[:cap(r.path)]) // the steps refer to the body
	r.faults = nil
	readers.Put(r)
}

// source has the tokens of some JSON.
type source struct {
	json   []byte
	buffer bytes.Buffer
	tokens jsontext.Decoder
}

var sources = sync.Pool{New: func() any { return new(source) }}

// reset begins to read other JSON. The reader finds repeated members itself, since it knows which ones it has filled.
func (s *source) reset(json []byte) {
	s.json = json
	s.buffer = *bytes.NewBuffer(json)
	s.tokens.Reset(&s.buffer, jsontext.AllowDuplicateNames(true))
}

// document reads JSON that holds one value: a body, a default, or a part of a body that is read again.
func (r *reader) document(n *node, json []byte, v reflect.Value) {
	outer := r.source
	r.source = sources.Get().(*source)
	r.source.reset(json)
	r.value(n, v)
	if rest := bytes.TrimLeft(json[r.offset():], " \t\r\n"); r.err == nil && len(rest) > 0 {
		r.err = &jsontext.SyntacticError{ByteOffset: int64(len(json) - len(rest)), Err: errors.New("text after top-level value")}
	}
	r.source.reset(nil)
	sources.Put(r.source)
	r.source = outer
}

// value reads the next value.
func (r *reader) value(n *node, v reflect.Value) {
	if n.choices == nil && n.scratch == nil && n.storage != byUnmarshal {
		r.valueByKind(n, v)
		return
	}
	start := r.offset()
	earlierFaults := len(r.faults.List)
	switch {
	case n.scratch != nil:
		r.charge(int(n.scratch.Size()))
		r.value(n.fields, reflect.New(n.scratch).Elem())
	case n.storage == byUnmarshal:
		r.valueByKind(n, reflect.Value{})
	default:
		r.valueByKind(n, v)
	}
	if n.choices != nil && r.isValidSince(earlierFaults) {
		r.checkChoices(n.choices, r.jsonSince(start))
	}
	if n.storage == byUnmarshal && r.isValidSince(earlierFaults) {
		r.unmarshal(n, r.jsonSince(start), v)
	}
}

// isValidSince reports whether the reader has found nothing wrong since it had a number of faults.
func (r *reader) isValidSince(faults int) bool { return r.err == nil && len(r.faults.List) == faults }

// valueByKind reads the next value, and applies the rules for its kind.
func (r *reader) valueByKind(n *node, v reflect.Value) {
	kind := r.peek()
	switch {
	case r.err != nil:
	case !n.accepts(kind):
		r.skip()
		r.fault(n.wrongKindMessage())
	case kind == jsontext.KindNull:
		r.token()
	case kind == jsontext.KindBeginObject:
		r.object(n, r.allocate(v))
	case kind == jsontext.KindBeginArray:
		r.list(n, r.allocate(v))
	default:
		r.scalar(n, r.allocate(v))
	}
}

// accepts reports whether the node's schema has values of a kind.
func (n *node) accepts(kind jsontext.Kind) bool {
	declared := n.schema.Type
	readsBoth := n.isDecimal && n.storage == byUnmarshal
	switch kind {
	case jsontext.KindNull:
		return n.acceptsNull()
	case jsontext.KindTrue, jsontext.KindFalse:
		return declared == huma.TypeBoolean || declared == ""
	case jsontext.KindString:
		return declared == huma.TypeString || declared == "" || readsBoth
	case jsontext.KindNumber:
		return declared == huma.TypeInteger || declared == huma.TypeNumber || declared == "" || readsBoth
	case jsontext.KindBeginArray:
		return declared == huma.TypeArray || (declared == "" && !n.hasEnum())
	default:
		return declared == huma.TypeObject || (declared == "" && !n.hasEnum())
	}
}

func (n *node) wrongKindMessage() string {
	if n.schema.Type == "" {
		return n.enum.message
	}
	return "expected " + n.schema.Type
}

func (n *node) acceptsNull() bool {
	return n.schema.Nullable || n.schema.Type == huma.TypeNull || (n.schema.Type == "" && n.allowsNull())
}

// strictJSON gives tags the meaning that they have in encoding/json, but lets no member stand for another.
var strictJSON = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.AllowDuplicateNames(false), json.MatchCaseInsensitiveNames(false))

// unmarshal passes a valid value to package json, and so to the type's own method. Within such a value, that happens only once.
func (r *reader) unmarshal(n *node, value []byte, v reflect.Value) {
	if !n.mode.onlyValidates() && json.Unmarshal(value, v.Addr().Interface(), strictJSON) != nil {
		r.fault(invalidValue)
	}
}

// invalidValue replaces the error of a type's own method, which may repeat the value.
const invalidValue = "invalid value"

// peek returns the kind of the next token. It stops the reader if there is none.
func (r *reader) peek() jsontext.Kind {
	kind := r.source.tokens.PeekKind()
	if kind == jsontext.KindInvalid {
		r.token()
	}
	return kind
}

// token moves past the next token.
func (r *reader) token() {
	if _, err := r.source.tokens.ReadToken(); err != nil {
		r.stop(err)
	}
}

// literal returns the next string, number or bool as it is written. It returns nil if it stops the reader.
func (r *reader) literal() []byte {
	value, err := r.source.tokens.ReadValue()
	if err != nil {
		r.stop(err)
		return nil
	}
	end := r.offset()
	return r.source.json[end-len(value) : end] // value is valid only until the next token
}

// open moves past the bracket that begins a list or an object.
func (r *reader) open() {
	r.token()
	if len(r.path) >= MaxDepth {
		r.stop(errTooDeep)
	}
}

// hasNext reports whether the open list or object has another element. If not, it moves past the closing bracket.
func (r *reader) hasNext() bool {
	if r.err != nil {
		return false
	}
	if kind := r.peek(); kind != jsontext.KindEndArray && kind != jsontext.KindEndObject {
		return r.err == nil
	}
	r.token()
	return false
}

func (r *reader) skip() { r.valueByKind(anyValue, reflect.Value{}) }

func (r *reader) offset() int { return int(r.source.tokens.InputOffset()) }

// jsonSince returns the value that has been read since an offset.
func (r *reader) jsonSince(start int) []byte {
	return bytes.TrimLeft(r.source.json[start:r.offset()], ",: \t\r\n")
}

// allocate returns the value that v points to, through any number of pointers. It replaces nil pointers on the way.
func (r *reader) allocate(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			r.charge(int(v.Type().Elem().Size()))
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	return v
}

// charge takes bytes from the budget, and stops the reader if it is spent.
func (r *reader) charge(size int) {
	r.budget -= size
	if r.budget < 0 {
		r.stop(errTooLarge)
	}
}

func (r *reader) stop(err error) {
	if r.err == nil {
		r.err = err
	}
}

func (r *reader) enter(s step) { r.path = append(r.path, s) }

func (r *reader) leave() { r.path = r.path[:len(r.path)-1] }

// fault reports that the current value breaks a rule.
func (r *reader) fault(message string) {
	switch {
	case r.err != nil:
	case r.isTrial:
		r.err = errEnough
	default:
		r.faults.Add(locate(r.root, r.path), message)
		if r.faults.IsFull() {
			r.err = errEnough
		}
	}
}

func (r *reader) faultf(format string, args ...any) { r.fault(fmt.Sprintf(format, args...)) }
