package fields

import (
	"reflect"
	"slices"
)

// memberName identifies a member of an encoded struct. In CBOR, the number 1 and the text "1" are two names.
type memberName struct {
	text      string
	isInteger bool
}

// markEncoded decides which fields of the struct t get their names. The least deep field of a name hides the others. Among equally
// deep ones, a single field with a tag wins, and otherwise none does.
func (e Encoding) markEncoded(t reflect.Type, declared []Field) {
	isTaken := make(map[memberName]bool)
	isEntered := map[reflect.Type]bool{t: true}
	for level := pointersTo(declared); len(level) > 0; level = e.nextLevel(level, isEntered) {
		for name, rivals := range rivalsByName(level) {
			if winner := winnerOf(rivals); winner != nil && !isTaken[name] {
				winner.role = encoded
			}
			isTaken[name] = true
		}
	}
}

func rivalsByName(level []*Field) map[memberName][]*Field {
	rivals := make(map[memberName][]*Field)
	for _, f := range level {
		if f.IsHidden() {
			name := memberName{f.EncodedName, f.tag.isInteger}
			rivals[name] = append(rivals[name], f)
		}
	}
	return rivals
}

// winnerOf returns the field that gets a name which several fields of one depth may have, or nil.
func winnerOf(rivals []*Field) *Field {
	if len(rivals) > 1 {
		rivals = slices.DeleteFunc(rivals, func(f *Field) bool { return !f.tag.takesPrecedence })
	}
	if len(rivals) != 1 {
		return nil
	}
	return rivals[0]
}

// nextLevel returns the fields of the structs that are embedded at one depth. The encoders enter each type only once, and differ about a
// type that is embedded twice at that depth.
func (e Encoding) nextLevel(level []*Field, isEntered map[reflect.Type]bool) (next []*Field) {
	embeddings := make(map[reflect.Type][]*Field)
	for _, f := range level {
		if f.IsEmbedded() {
			embeddings[pointee(f.Type)] = append(embeddings[pointee(f.Type)], f)
		}
	}
	for _, f := range level {
		t := pointee(f.Type)
		if !f.IsEmbedded() || isEntered[t] {
			continue
		}
		copies := embeddings[t][1:]
		if e == CBOR && len(copies) > 0 {
			continue // CBOR overlooks the type, so its fields hide no others
		}
		isEntered[t] = true
		next = append(next, pointersTo(f.Promoted)...)
		for _, other := range copies { // in JSON, the copies hide the type's own fields, but not those that it embeds
			next = append(next, slices.DeleteFunc(pointersTo(other.Promoted), (*Field).IsEmbedded)...)
		}
	}
	return next
}

func pointersTo(list []Field) []*Field {
	pointers := make([]*Field, len(list))
	for i := range list {
		pointers[i] = &list[i]
	}
	return pointers
}
