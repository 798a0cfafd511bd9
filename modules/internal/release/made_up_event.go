package release

import (
	"hash/crc32"
	"reflect"
	"strings"

	"holon/transport/contract"
	"holon/transport/shape"
)

// eventMaker makes up an event in which the value of each field depends only on the field's path. The digests of such events' keys are
// stored, so the values must not change.
type eventMaker struct {
	// isFlat leaves the names of embedded structs out of the paths. Release 0.5 has them in.
	isFlat bool
}

// madeUpDepth limits how many structs, pointers and arrays an eventMaker enters.
const madeUpDepth = 6

// keyDigest returns the digest of the key of a made-up event, or "" if that key says nothing about the topic's Key function.
func (m eventMaker) keyDigest(t contract.AnyTopic) string {
	makeUp := func(_ []byte, event any) error {
		m.fill(reflect.ValueOf(event).Elem(), "", madeUpDepth)
		return nil
	}
	key := keyOf(t, nil, makeUp)
	isRandom := key != keyOf(t, nil, makeUp)
	if key == "" || isRandom {
		return ""
	}
	return shape.Digest(key)
}

func (m eventMaker) fill(v reflect.Value, path string, depth int) {
	switch n := crc32.ChecksumIEEE([]byte(path)); {
	case depth == 0 || !v.CanSet():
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
	case v.Kind() == reflect.Struct:
		m.fillFields(v, shape.JSON.StructFields(v.Type()), path, depth-1)
	}
}

func (m eventMaker) fillFields(v reflect.Value, fields []shape.StructField, path string, depth int) {
	for _, f := range fields {
		switch {
		case !f.IsExported():
		case m.isFlat && f.IsGroup():
			m.fillFields(v, f.Promoted, path, depth)
		case m.isFlat && f.IsHidden(): // it must differ from the field that has its name
			m.fill(f.AllocateIn(v), path+f.Path, depth)
		default:
			m.fill(f.AllocateIn(v), path+"."+strings.ToLower(f.DeclaredName()), depth)
		}
	}
}
