package rpc

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"holon/transport/contract"
	"holon/transport/keyscope"
	"holon/transport/payload"
)

// calleeContext returns the context of a call that has an idempotency key, or whose caller has a key scope or handles an event.
func (c *boundCall[Req, Resp]) calleeContext(ctx context.Context, req Req) context.Context {
	key, hash := "", uint64(0)
	if c.keyPath != nil {
		if v := reflect.Indirect(reflect.ValueOf(req)); v.IsValid() {
			if field, err := v.FieldByIndexErr(c.keyPath); err == nil && field.Len() > 0 && field.Len() <= contract.MaxOnceKey {
				key, hash = field.String(), keyscope.Hash(c.method+" "+canonicalText(v))
			}
		}
	}
	scope := keyscope.Of(ctx)
	if scope == nil && key == "" {
		return ctx
	}
	if contract.CauseOf(ctx) != "" {
		ctx = contract.WithCause(ctx, "") // the cause is not sent to other nodes, so a local handler must not see it either
	}
	return contract.WithKeyScope(ctx, scope.ForCall(c.method, key, hash))
}

// maxKeyDepth limits how many nested structs findKeyPath enters, since a protobuf message may contain itself.
const maxKeyDepth = 3

// findKeyPath returns the index of the Key of the outermost contract.Once in a request type, or nil if there is none.
func findKeyPath(t reflect.Type, depth int) (path []int) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[contract.Once]() {
		return []int{0}
	}
	for i := 0; depth > 0 && t.Kind() == reflect.Struct && i < t.NumField(); i++ {
		if inner := findKeyPath(t.Field(i).Type, depth-1); inner != nil && (path == nil || len(inner)+1 < len(path)) {
			path = append([]int{i}, inner...)
		}
	}
	return path
}

// canonicalText describes a request without its contract.Once. Hashes of the text are stored, so its format must not change. It omits
// empty fields, and sorts fields and map entries, so that a repeat still matches after a deploy has added or moved a field.
func canonicalText(v reflect.Value) string {
	if v.IsZero() || v.Type() == reflect.TypeFor[contract.Once]() {
		return ""
	}
	var parts []string
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		return v.Interface().(time.Time).UTC().Format(time.RFC3339Nano)
	case t.Kind() == reflect.String:
		return strconv.Quote(v.String())
	case v.CanInt(): // not through fmt, which would call a String method
		return strconv.FormatInt(v.Int(), 10)
	case t.Implements(reflect.TypeFor[proto.Message]()), contract.EncodesAsText(reflect.Indirect(v).Type()):
		encoded, _ := payload.Marshal(v.Interface()) // the call itself fails if the value cannot be encoded
		return string(encoded)
	case t.Kind() == reflect.Pointer:
		return cmp.Or(canonicalText(v.Elem()), "zero")
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return fmt.Sprintf("%x", v.Bytes())
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		for i := range v.Len() {
			parts = append(parts, strconv.Itoa(i)+":"+canonicalText(v.Index(i)))
		}
	case t.Kind() == reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, canonicalText(key)+":"+canonicalText(value))
		}
	case t.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if !field.IsExported() {
				continue
			}
			if text := canonicalText(value); text != "" {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				parts = append(parts, cmp.Or(name, field.Name)+":"+text)
			}
		}
	default:
		return fmt.Sprintf("%#v", v)
	}
	if parts == nil {
		return ""
	}
	slices.Sort(parts)
	return "{" + strings.Join(parts, ",") + "}"
}
