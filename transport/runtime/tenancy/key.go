package tenancy

import (
	"context"
	"fmt"
	"iter"
	"strings"
)

// A stored key has three parts: the author's key in its listed form, the tenant's ID, and the name of the context value. The name ends in
// notStringMark unless the value is a JSON string. In a module without tenants, and for work of no tenant, it has only the first part.
//
// Separator stands between them. It is a noncharacter, which Unicode reserves for a program's internal use. Both engines store it in a text column.
const (
	separatorRune = '\uFDD0'
	Separator     = string(separatorRune)
	notStringMark = "#"
)

// Key returns the key under which the work of ctx is stored. It fails if the module has tenants, and ctx is neither for one nor
// explicitly for none. what names the work for that error.
func (n Name) Key(ctx context.Context, what, key string) (string, error) {
	key = listedIn(ctx, key)
	if n == "" {
		return key, nil
	}
	t := n.Of(ctx)
	switch {
	case t.IsAll && !t.hasPlainKeys:
		return "", AllError(what)
	case t.IsMissing() && !t.hasPlainKeys:
		return "", n.missingError(what, noneRemedy)
	}
	return t.Key(key), nil
}

// Key returns the key under which the work of t is stored. key is a listed form. It is returned unless t is one tenant.
func (t Tenant) Key(key string) string {
	switch {
	case t.ID == "":
		return key
	case t.isString:
		return key + Separator + t.ID + Separator + string(t.name)
	}
	return key + Separator + t.ID + Separator + string(t.name) + notStringMark
}

// Split is the reverse of [Tenant.Key]. The tenant is missing for a key that belongs to no single tenant.
func Split(stored string) (key string, t Tenant) {
	key, rest, _ := strings.Cut(stored, Separator)
	id, name, isScoped := strings.Cut(rest, Separator)
	if !isScoped {
		return stored, Tenant{}
	}
	name, isNotString := strings.CutSuffix(name, notStringMark)
	return key, Tenant{ID: id, name: Name(name), isString: !isNotString}
}

// PlainKey returns the author's part of a stored key.
func PlainKey(stored string) string {
	key, _ := Split(stored)
	return key
}

// Sanitize is like [PlainKey], for a key that may come from outside the program. The result cannot pass for a part of a tenant's key.
func Sanitize(key string) string { return strings.ReplaceAll(PlainKey(key), Separator, "\uFFFD") }

// ByTenant groups stored keys by their tenants, in the order of their first keys. It yields the authors' original keys, and leaves out
// those that were shortened.
func ByTenant(stored []string) iter.Seq2[Tenant, []string] {
	return func(yield func(Tenant, []string) bool) {
		var tenants []Tenant
		keys := make(map[Tenant][]string)
		for _, s := range stored {
			listed, t := Split(s)
			key, isKnown := OriginalKey(listed)
			if !isKnown {
				continue
			}
			if keys[t] == nil {
				tenants = append(tenants, t)
			}
			keys[t] = append(keys[t], key)
		}
		for _, t := range tenants {
			if !yield(t, keys[t]) {
				return
			}
		}
	}
}

// Pattern selects stored keys for an operator. The zero value selects all.
type Pattern string

// PatternOf returns the pattern for a key, original or listed, and a tenant's ID. Either may be empty, and then matches any.
func PatternOf(key, id string) Pattern {
	key = AsListed(key)
	if id == "" {
		return Pattern(key)
	}
	return Pattern(key + Separator + id)
}

// Matches reports whether p selects a stored key.
func (p Pattern) Matches(stored string) bool {
	wanted := string(p) + Separator
	if strings.HasPrefix(string(p), Separator) {
		return strings.Contains(stored, wanted)
	}
	return p == "" || strings.HasPrefix(stored+Separator, wanted)
}

// MatchesSQL returns [Pattern.Matches] as a condition for both engines. parameter holds the pattern as a string, as in "$1".
func MatchesSQL(parameter, column string) string {
	return fmt.Sprintf(`(%[1]s = '' OR substr(%[2]s || '%[3]s', 1, length(%[1]s) + 1) = %[1]s || '%[3]s'
		OR substr(%[1]s, 1, 1) = '%[3]s' AND replace(%[2]s, %[1]s || '%[3]s', '') <> %[2]s)`, parameter, column, Separator)
}
