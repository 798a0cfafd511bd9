package release

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/tenancy"
)

// keyDeclaration describes a function that returns the key of a run. Its JSON is stored, so only add fields.
type keyDeclaration struct {
	Fields shape.Fields `json:"fields"`
	// Key is a digest of the key of a made-up value. Converted has such a digest for each earlier type that a ConvertFrom method takes.
	Key       string   `json:"key,omitempty"`
	Converted []string `json:"converted,omitempty"`
}

func declareKey(t contract.AnyTopic) keyDeclaration {
	maker := eventMaker{isFlat: true}
	d := keyDeclaration{Fields: shape.JSON.FieldsOf(t.Info().Event)}
	key, isStable := maker.key(t)
	mayChangeNextYear := strings.Contains(key, time.Now().Format("2006"))
	if key == "" || !isStable || mayChangeNextYear {
		return d
	}
	d.Key = shape.Digest(key)
	function := keyFunction{topic: t, fields: d.Fields, isCompared: true, hasChanged: true}
	for _, earlier := range shape.JSON.ConversionsOf(t.Info().Event).EarlierTypes() {
		if key, isKnown := function.newKey(madeUpJSON(earlier), ""); isKnown {
			d.Converted = append(d.Converted, shape.Digest(key))
		}
	}
	return d
}

// madeUpJSON returns the JSON of a made-up value, or nil if its type cannot encode that.
func madeUpJSON(t reflect.Type) (data []byte) {
	defer func() { _ = recover() }() // a MarshalJSON method may panic for such a value
	v := reflect.New(t).Elem()
	eventMaker{isFlat: true}.fill(v, "", madeUpDepth)
	data, _ = payload.Marshal(v.Interface())
	return data
}

// differsIn reports whether the function of the next release is known to give other keys.
func (d keyDeclaration) differsIn(next keyDeclaration) bool {
	if d.Key == "" || next.Key == "" || d.Key == next.Key {
		return false
	}
	isConverted := slices.Contains(next.Converted, d.Key) || slices.Contains(d.Converted, next.Key)
	hasRenamedField := !next.Fields.ReadsAll(d.Fields) && !d.Fields.ReadsAll(next.Fields)
	return !isConverted || !hasRenamedField
}

// usesNewField reports whether a topic's event has only gained fields, and its Key depends on one of those. That shows a change even if
// the last release has no digest of its Key.
func usesNewField(t contract.AnyTopic, lastFields shape.Fields) bool {
	fields := shape.JSON.FieldsOf(t.Info().Event)
	added := without(sortedKeys(fields), sortedKeys(lastFields))
	if lastFields == nil || len(added) == 0 || !fields.ReadsAll(lastFields) {
		return false
	}
	maker := eventMaker{isFlat: true, fillsAllKinds: true}
	key, isStable := maker.key(t)
	maker.skipped = added
	return isStable && key != keyOf(t, nil, maker.makeUp)
}

// keyOf returns the key of the event that unmarshal makes of data, or "" if there is none.
func keyOf(t contract.AnyTopic, data []byte, unmarshal func([]byte, any) error) string {
	decoder, ok := t.(interface {
		DecodeWith(func([]byte, any) error, []byte) (contract.Fact, error)
	})
	if !ok {
		return ""
	}
	fact, _ := decoder.DecodeWith(unmarshal, data) // it also catches a panic of the Key function
	return fact.Key
}

// keyFunction applies a Key function of the running binary to stored values.
type keyFunction struct {
	topic  contract.AnyTopic
	fields shape.Fields
	origin shape.Origin
	// isCompared is false if every value keeps its stored key, as when keys are random or come from the clock.
	isCompared bool
	// hasChanged is true if the declarations show that the last release had another function. lastFields are nil if they are unknown.
	hasChanged bool
	lastFields shape.Fields
}

func newKeyFunction(t contract.AnyTopic, r *record) keyFunction {
	info := t.Info()
	_, isStable := eventMaker{isFlat: true}.key(t)
	return keyFunction{topic: t, fields: shape.JSON.FieldsOf(info.Event), origin: shape.Origin{Removed: r.Removed[info.Name]}, isCompared: isStable}
}

func (k keyFunction) read(data []byte, to any) error { return payload.Read(data, to, k.origin) }

// newKey returns the key that a stored value gets now. That is storedKey if the value is unreadable, or gets no key or a random one.
// isKnown is false if the key depends on a field that the value lacks, because new calls will fill that field.
func (k keyFunction) newKey(data []byte, storedKey string) (key string, isKnown bool) {
	if !k.isCompared {
		return storedKey, true
	}
	key = keyOf(k.topic, data, k.read)
	lacksField := key != keyOf(k.topic, data, k.readAndFill)
	switch {
	case key == storedKey && !lacksField:
		return storedKey, true
	case key != keyOf(k.topic, data, k.read):
		return storedKey, true
	case lacksField && !k.convertsZero(data):
		return storedKey, false
	case key == "":
		return storedKey, true
	default:
		return key, true
	}
}

// keeps reports whether a stored value still gets its key.
func (k keyFunction) keeps(data []byte, storedKey string) bool {
	key, isKnown := k.newKey(data, storedKey)
	return isKnown && isStoredAs(key, storedKey)
}

// isStoredAs reports whether an author's key is stored as storedKey, which has no tenant. Release 0.6 has stored every key as it was.
func isStoredAs(key, storedKey string) bool {
	return key == storedKey || tenancy.ListedKey(key) == storedKey
}

// zeroMember matches the end of a JSON member whose value is zero, and toNonzero gives it another value.
var (
	zeroMember = regexp.MustCompile(`":(""|0|false)[,}]`)
	toNonzero  = strings.NewReplacer(`""`, `"1"`, `0`, `1`, `false`, `true`)
)

// convertsZero reports whether the fields of the key only seem to be missing, because a conversion has filled them with a stored zero.
func (k keyFunction) convertsZero(data []byte) bool {
	nonzero := []byte(zeroMember.ReplaceAllStringFunc(string(data), toNonzero.Replace))
	key := keyOf(k.topic, nonzero, k.read)
	isConverted := shape.JSON.ConversionsOf(k.topic.Info().Event).EarlierTypes() != nil
	return isConverted && key != "" && key == keyOf(k.topic, nonzero, k.readAndFill)
}

// readAndFill is like read, and makes up the fields that neither the data nor a conversion has.
func (k keyFunction) readAndFill(data []byte, to any) error {
	if err := k.read(data, to); err != nil {
		return err
	}
	k.fillMissing(reflect.ValueOf(to).Elem(), "", data)
	return nil
}

// fillMissing fills the missing fields inside the value at a path. data is the stored JSON at that path.
func (k keyFunction) fillMissing(v reflect.Value, path string, data []byte) {
	v = reflect.Indirect(v)
	var members map[string]json.RawMessage
	if v.Kind() != reflect.Struct || json.Unmarshal(data, &members) != nil {
		return
	}
	stored := make(map[string][]byte, len(members))
	for name, member := range members {
		stored[path+"."+strings.ToLower(name)] = member
	}
	for _, f := range encodedFields(shape.JSON.StructFields(v.Type())) {
		at := path + "." + strings.ToLower(f.DeclaredName())
		field, exists := f.ValueIn(v)
		switch {
		case k.fields[at] == "": // the struct encodes itself
		case stored[at] != nil:
			k.fillMissing(field, at, stored[at])
		case exists && !field.IsZero(): // a conversion has filled it
		case !k.mayBeOmitted(at):
			eventMaker{isFlat: true, fillsAllKinds: true}.fill(f.AllocateIn(v), at, madeUpDepth)
		}
	}
}

// mayBeOmitted reports whether a field that a stored value lacks is taken for a zero that the encoder has left out.
func (k keyFunction) mayBeOmitted(path string) bool {
	isNew := k.lastFields != nil && k.lastFields[path] == ""
	return !k.hasChanged && !isNew && slices.Contains(k.fields.Optional(), path)
}

// encodedFields returns the fields that JSON has, including those of embedded structs.
func encodedFields(declared []shape.StructField) (fields []shape.StructField) {
	for _, f := range declared {
		if f.IsEncoded() {
			fields = append(fields, f)
		}
		fields = append(fields, encodedFields(f.Promoted)...)
	}
	return fields
}

// converted returns the JSON of a stored value in its present form.
func (k keyFunction) converted(data []byte) []byte {
	keyOf(k.topic, data, func(stored []byte, to any) (err error) { // keyOf catches a panic of the conversion
		if err = k.read(stored, to); err == nil {
			data, err = json.Marshal(to)
		}
		return err
	})
	return data
}

// canReturn reports whether the function returns a key for some made-up value. That value has the fields of a related one, which may be of
// another type. One field at a time also gets the key itself, or a member of the related value, in case their names differ.
func (k keyFunction) canReturn(key string, related []byte) bool {
	returnsKeyWith := func(override any) bool {
		returned := keyOf(k.topic, nil, func(_ []byte, to any) error {
			eventMaker{isFlat: true}.fill(reflect.ValueOf(to).Elem(), "", madeUpDepth)
			data, err := json.Marshal(override)
			_ = json.Unmarshal(related, to) // it skips a field of another type
			_ = json.Unmarshal(data, to)
			return err
		})
		return isStoredAs(returned, key)
	}
	if returnsKeyWith(struct{}{}) {
		return true
	}
	original, _ := tenancy.OriginalKey(key)
	values := []any{original, json.Number(key), json.RawMessage(related)}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(related, &members) // it need not be an object
	for _, member := range members {
		values = append(values, member)
	}
	for path := range k.fields {
		for _, value := range values {
			for _, name := range slices.Backward(strings.Split(path, ".")[1:]) {
				value = map[string]any{name: value}
			}
			if returnsKeyWith(value) {
				return true
			}
		}
	}
	return false
}
