package release

import (
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
)

// eventMaker makes up an event in which the value of each field depends only on the field's path. The digests of such events' keys are
// stored, so the values must not change.
type eventMaker struct {
	// isFlat leaves the names of embedded structs out of the paths. Release 0.5 has them in.
	isFlat bool
	// fillsAllKinds also fills booleans, fractions, times and lists. The stored digests have these at zero.
	fillsAllKinds bool
	// skipped are the paths of fields that stay zero.
	skipped []string
}

// madeUpDepth limits how many structs, pointers and arrays an eventMaker enters.
const madeUpDepth = 6

// keyDigest returns the digest of the key of a made-up event, or "" if that key says nothing about the topic's Key function.
func (m eventMaker) keyDigest(t contract.AnyTopic) string {
	key, isStable := m.key(t)
	if key == "" || !isStable {
		return ""
	}
	return shape.Digest(key)
}

// key returns the key of a made-up event. isStable is false if that key is random, or comes from the clock.
func (m eventMaker) key(t contract.AnyTopic) (key string, isStable bool) {
	key = keyOf(t, nil, m.makeUp)
	now := time.Now() // between the calls, so that it is in the period of two equal keys
	return key, key == keyOf(t, nil, m.makeUp) && !showsTime(key, now)
}

// showsTime reports whether a key contains a time in one of the usual forms. Two calls of a Key function do not reveal a coarse clock.
func showsTime(key string, now time.Time) bool {
	var forms []string
	for _, seconds := range []int64{60, 60 * 60, 24 * 60 * 60, 100_000} { // the last leaves the first digits of any finer Unix time
		forms = append(forms, strconv.FormatInt(now.Unix()/seconds, 10))
	}
	for _, layout := range []string{"2006-01", "2006/01", "200601"} {
		forms = append(forms, now.Format(layout), now.UTC().Format(layout))
	}
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(key, form) })
}

// makeUp fills the value that event points to. It has the signature of json.Unmarshal.
func (m eventMaker) makeUp(_ []byte, event any) error {
	m.fill(reflect.ValueOf(event).Elem(), "", madeUpDepth)
	return nil
}

func (m eventMaker) fill(v reflect.Value, path string, depth int) {
	switch n := crc32.ChecksumIEEE([]byte(path)); {
	case depth == 0 || !v.CanSet() || slices.Contains(m.skipped, path):
	case v.Kind() == reflect.String:
		v.SetString(path)
	case v.CanInt():
		v.SetInt(int64(n >> 1))
	case v.CanUint():
		v.SetUint(uint64(n))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		m.fill(v.Elem(), path, depth-1)
	case v.Kind() == reflect.Array && v.Len() > 0:
		m.fill(v.Index(0), path, depth-1)
	case m.fillsAllKinds && m.fillOtherKind(v, path, depth):
	case v.Kind() == reflect.Struct:
		m.fillFields(v, shape.JSON.StructFields(v.Type()), path, depth-1)
	}
}

// fillOtherKind fills v if it has one of the kinds that need fillsAllKinds.
func (m eventMaker) fillOtherKind(v reflect.Value, path string, depth int) (isFilled bool) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanFloat():
		v.SetFloat(1)
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1e9, 0).UTC()))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		m.fill(v.Index(0), path, depth-1)
	default:
		return false
	}
	return true
}

func (m eventMaker) fillFields(v reflect.Value, fields []shape.StructField, path string, depth int) {
	for _, f := range fields {
		switch {
		case m.isFlat && f.IsGroup():
			m.fillFields(v, f.Promoted, path, depth)
		case !f.IsExported():
		case m.isFlat && f.IsHidden(): // it must differ from the field that has its name
			m.fill(f.AllocateIn(v), path+f.Path, depth)
		default:
			m.fill(f.AllocateIn(v), path+"."+strings.ToLower(f.DeclaredName()), depth)
		}
	}
}
