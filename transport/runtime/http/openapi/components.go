package openapi

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// object is a decoded JSON object.
type object = map[string]any

// components holds the named schemas of requests and of replies, by their references.
type components map[string]any

// referencesIn returns the references in v, and those in the schemas that they point to.
func (c components) referencesIn(v any) map[string]bool {
	found := make(map[string]bool)
	var collect func(any)
	collect = func(v any) {
		walkObjects(v, func(s object) {
			if ref, _ := s["$ref"].(string); c[ref] != nil && !found[ref] {
				found[ref] = true
				collect(c[ref])
			}
		})
	}
	collect(v)
	return found
}

// merge returns the schemas that paths uses by their names in the document, and makes all references point there.
//
// A type that requests and replies share has one schema if that is true of both. Otherwise the request's schema gets the suffix Input.
func (c components) merge(paths object) object {
	used := c.referencesIn(paths)
	names := make(map[string]string)
	for _, ref := range slices.Sorted(maps.Keys(used)) {
		name := nameOf(ref)
		if ref == SchemaPrefix+name && used[replyPrefix+name] && !c.isSameInReplies(ref) {
			name += "Input"
			for c[SchemaPrefix+name] != nil {
				name += "Input"
			}
		}
		names[ref] = name
	}
	merged := make(object)
	for ref, name := range names {
		if merged[name] == nil || strings.HasPrefix(ref, SchemaPrefix) { // only the request's schema says that unknown members are refused
			merged[name] = c[ref]
		}
	}
	walkObjects([]any{paths, merged}, func(s object) {
		if ref, _ := s["$ref"].(string); names[ref] != "" {
			s["$ref"] = SchemaPrefix + names[ref]
		}
	})
	return merged
}

// isSameInReplies reports whether a request's schema, and all that it refers to, also describes the type in a reply.
func (c components) isSameInReplies(ref string) bool {
	for part := range c.referencesIn(object{"$ref": ref}) {
		if reply := c[replyPrefix+nameOf(part)]; reply != nil && comparableText(reply) != comparableText(c[part]) {
			return false
		}
	}
	return true
}

// comparableText encodes a schema without what may differ between a request and an equal reply.
func comparableText(schema any) string {
	var clone any
	_ = json.Unmarshal(mustMarshal(schema), &clone) // it was just encoded
	allowUnknownMembers(clone)
	walkObjects(clone, func(s object) {
		if ref, ok := s["$ref"].(string); ok {
			s["$ref"] = nameOf(ref)
		}
		if required, ok := s["required"].([]any); ok {
			slices.SortFunc(required, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
		}
	})
	return string(mustMarshal(clone))
}

// mustMarshal encodes decoded JSON, which cannot fail.
func mustMarshal(v any) []byte {
	encoded, _ := json.Marshal(v)
	return encoded
}

func nameOf(ref string) string { return ref[strings.LastIndex(ref, "/")+1:] }

// allowUnknownMembers lifts huma's ban on additional properties from a schema, but not from those that it refers to.
func allowUnknownMembers(schema any) {
	walkObjects(schema, func(s object) {
		if s["additionalProperties"] == false {
			delete(s, "additionalProperties")
		}
	})
}

// objectAt returns the nested JSON object at a path, or nil if there is none.
func objectAt(in object, path ...string) object {
	for _, name := range path {
		in, _ = in[name].(object)
	}
	return in
}

// walkObjects calls fn for every JSON object in v.
func walkObjects(v any, fn func(object)) {
	switch v := v.(type) {
	case object:
		fn(v)
		for _, inner := range v {
			walkObjects(inner, fn)
		}
	case []any:
		for _, inner := range v {
			walkObjects(inner, fn)
		}
	}
}
